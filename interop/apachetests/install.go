package main

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
)

// install prepares the folders that the JVMs need, unless they were made from the same sources.
func install(ctx context.Context, dir string) error {
	copied := filepath.Join(dir, "sources")
	if err := errors.Join(os.RemoveAll(copied), os.CopyFS(copied, sources)); err != nil {
		return err
	}
	execute := func(program string, args ...string) error {
		command := exec.CommandContext(ctx, program, args...)
		command.Dir = copied
		if output, err := command.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", program, err, output)
		}
		return nil
	}
	java, err := fs.Glob(sources, "standin/*.java")
	if err != nil {
		return err
	}
	fetch := func(folder string) error {
		return execute("mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory="+folder)
	}
	compile := func(folder string) error {
		// The two warnings that are off are about other people's jars.
		flags := []string{"-J" + quickJIT, "-Xlint:all,-path,-classfile", "-Werror", "-proc:none", "-cp", classPath(dir), "-d", folder}
		if err := execute("javac", append(flags, java...)...); err != nil {
			return err
		}
		return execute("java", quickJIT, "-cp", classPath(dir), "standin.Patch", folder)
	}
	if err := refresh(filepath.Join(dir, "libs"), fetch, "pom.xml"); err != nil {
		return err
	}
	if err := refresh(filepath.Join(dir, "classes"), compile, append(java, "pom.xml")...); err != nil {
		return err
	}
	return refresh(filepath.Join(dir, "keys"), writeKeys)
}

func classPath(dir string) string { return dir + "/classes:" + dir + "/libs/*" }

// refresh empties and fills a folder, unless that has succeeded with the same inputs.
func refresh(folder string, fill func(folder string) error, inputs ...string) error {
	sum := sha256.New()
	for _, name := range inputs {
		content, err := sources.ReadFile(name)
		if err != nil {
			return err
		}
		sum.Write(content)
	}
	stamp := folder + ".sum"
	if last, err := os.ReadFile(stamp); err == nil && string(last) == string(sum.Sum(nil)) {
		return nil
	}
	if err := errors.Join(os.RemoveAll(stamp), os.RemoveAll(folder), os.Mkdir(folder, 0o755)); err != nil {
		return err
	}
	if err := fill(folder); err != nil {
		return err
	}
	return os.WriteFile(stamp, sum.Sum(nil), 0o644)
}

// writeKeys makes the RSA keys for the tests' certificates. New keys would take most of each test's time.
func writeKeys(folder string) error {
	for i := range 12 {
		key, err := rsa.GenerateKey(rand.Reader, 2048)
		if err != nil {
			return err
		}
		encoded, err := x509.MarshalPKCS8PrivateKey(key)
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(folder, strconv.Itoa(i)), encoded, 0o600); err != nil {
			return err
		}
	}
	return nil
}
