package main

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/checks/foreign"
)

//go:embed fixtures
var fixtureScripts embed.FS

// springKafka has the broker behind @EmbeddedKafka.
var springKafka = foreign.Set{Name: "springkafka", Jars: []string{"org.springframework.kafka:spring-kafka-test:4.2.0"}}

// installFixtures installs the packages as their users do. Its argument is the class path of Spring's broker.
const installFixtures = `
python3 -m venv env
env/bin/pip install -q confluent-kafka==2.16.1
env/bin/pip install -q --no-index -f . understudy
echo {} >package.json
npm install --silent kafkajs@2.2.4
npm install --silent --offline --save-dev ./*.tgz
javac -proc:none -d . -cp "*:$0" fixtures/FirstRecord.java`

func fixturesCommand() *cobra.Command {
	var options runOptions
	count := 20
	cmd := benchmark("fixtures", "Measure the start of the packages for tests in Python, Node.js and Java", &options, func(ctx context.Context, r *run) error { return fixtures(ctx, r, count) })
	cmd.Flags().IntVar(&count, "count", count, "how many starts")
	cmd.PreRunE = requirePositive("count")
	return cmd
}

func fixtures(ctx context.Context, r *run, count int) error {
	jars, err := foreign.Jars(springKafka)
	if err := errors.Join(err, foreign.BuildFixtures(r.binary, r.dir), os.CopyFS(r.dir, fixtureScripts)); err != nil {
		return err
	}
	classPath := filepath.Join(jars, "libs", "*")
	if _, err := outputIn(ctx, r.dir, "bash", "-ec", installFixtures, classPath); err != nil {
		return err
	}
	fmt.Printf("one broker, a new process each time: from loading the package to the first acknowledged record; medians of %d, in ms\n\n", count)
	fmt.Printf("%-26s %8s %8s %10s %6s   %s\n", "", "package", "other", "difference", "ratio", "the other")
	for _, row := range []struct {
		name, other, argument string
		command               []string
	}{
		{"Python, confluent-kafka", "the bare program", r.binary, []string{"env/bin/python", "fixtures/first_record.py"}},
		{"Node.js, KafkaJS", "the bare program", r.binary, []string{"node", "fixtures/first_record.mjs"}},
		{"Java, Apache's client", springKafka.Jars[0], "spring", []string{"java", "-cp", ".:*:" + classPath, "FirstRecord"}},
	} {
		medians, err := alternate(ctx, r.dir, count, row.command, append(slices.Clone(row.command), row.argument))
		if err != nil {
			return err
		}
		ours, other := medians[0], medians[1]
		fmt.Printf("%-26s %8s %8s %10s %6.2f   %s\n", row.name, ms(ours), ms(other), ms(ours-other), float64(ours)/float64(other), row.other)
	}
	return nil
}

// alternate runs commands in turn, and returns for each the median of the milliseconds that it has printed.
func alternate(ctx context.Context, dir string, count int, commands ...[]string) (medians []time.Duration, err error) {
	times := make([][]time.Duration, len(commands))
	for range count {
		for i, command := range commands {
			output, err := outputIn(ctx, dir, command...)
			if err != nil {
				return nil, err
			}
			words := strings.Fields("nothing " + output) // Spring's broker prints, too
			took, err := time.ParseDuration(words[len(words)-1] + "ms")
			if err != nil {
				return nil, fmt.Errorf("%s: %w", command, err)
			}
			times[i] = append(times[i], took)
		}
	}
	for _, all := range times {
		medians = append(medians, summarise(all).median)
	}
	return medians, nil
}

func outputIn(ctx context.Context, dir string, words ...string) (string, error) {
	command := exec.CommandContext(ctx, words[0], words[1:]...)
	var complaints strings.Builder
	command.Dir, command.Stderr = dir, &complaints
	output, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", words, err, complaints.String())
	}
	return string(output), nil
}
