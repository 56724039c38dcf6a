package main

import (
	"bufio"
	"context"
	_ "embed"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"understudy/bench/rig"
)

//go:embed librdkafka.py
var librdkafkaScript string

//go:embed Clients.java
var javaSource []byte

// runtimes run the clients that are not written in Go.
type runtimes struct {
	Python  string
	Kafka   string // the folder of Apache's jars
	Classes string // of Clients.java
}

// classPath has only the jars that the clients need, because opening all takes a quarter of a JVM's start.
func (r runtimes) classPath() string {
	path := []string{r.Classes}
	for _, name := range []string{"kafka-clients", "slf4j", "reload4j", "snappy"} {
		jars, _ := filepath.Glob(filepath.Join(r.Kafka, "libs", name+"-*.jar"))
		path = append(path, jars...)
	}
	return strings.Join(path, ":")
}

func (r runtimes) compile(ctx context.Context) error {
	source := filepath.Join(r.Classes, "Clients.java")
	if err := os.MkdirAll(r.Classes, 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(source, javaSource, 0o644); err != nil {
		return err
	}
	return rig.Command(ctx, "javac -J-XX:TieredStopAtLevel=1 -proc:none -cp", r.classPath(), source)
}

// java returns the command for a role of Clients.java.
func (a access) java(role, topics string, partitions int, settings ...string) []string {
	return slices.Concat([]string{
		"java", "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xverify:none",
		"-Dlog4j.configuration=file:" + filepath.Join(a.Kafka, "log4j.properties"),
		"-cp", a.classPath(), "Clients", role, topics, fmt.Sprint(partitions),
	}, a.javaSettings(), settings)
}

func openJava(role string, settings ...string) func(context.Context, target) (sender, error) {
	return func(ctx context.Context, t target) (sender, error) {
		return t.startProducer(ctx, t.java(role, t.topic, t.partitions, settings...))
	}
}

func openLibrdkafka(settings ...string) func(context.Context, target) (sender, error) {
	return func(ctx context.Context, t target) (sender, error) {
		return t.startProducer(ctx, slices.Concat([]string{t.Python, "-c", librdkafkaScript, t.topic}, t.librdkafkaSettings(), settings))
	}
}

func (t target) startProducer(ctx context.Context, command []string) (sender, error) {
	input, err := startProgram(ctx, command, func(line string) {
		value, delivered, _ := strings.Cut(line, " ")
		t.answered(value, delivered == "true")
	})
	return func(r record) { fmt.Fprintln(input, r.partition, r.key, r.value, r.padding) }, err
}

// startProgram runs a client until the context ends, and passes each line that it prints to a function.
func startProgram(ctx context.Context, command []string, printed func(line string)) (io.Writer, error) {
	program := exec.CommandContext(ctx, command[0], command[1:]...)
	program.Stderr = os.Stderr
	input, err := program.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := program.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := program.Start(); err != nil {
		return nil, err
	}
	go func() {
		for lines := bufio.NewScanner(output); lines.Scan() && ctx.Err() == nil; { // a killed one may print half a line
			printed(lines.Text())
		}
		_ = program.Wait() // if it has ended by itself, the rig finds that it is stuck
	}()
	return input, nil
}
