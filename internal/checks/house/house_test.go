package house

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

type goPackage struct {
	ImportPath string
	Doc        string
	Dir        string
	Imports    []string
	GoFiles    []string
	Standard   bool
	Module     *struct {
		Path, Version, Dir string
		Main               bool
	}
}

func list(t *testing.T, args ...string) []goPackage {
	t.Helper()
	command := exec.Command("go", append([]string{"list", "-json=ImportPath,Doc,Dir,Imports,GoFiles,Standard,Module"}, args...)...)
	command.Dir = filepath.Join("..", "..", "..")
	command.Stderr = os.Stderr
	output, err := command.Output()
	if err != nil {
		t.Fatalf("go list %v: %v", args, err)
	}
	var packages []goPackage
	decoder := json.NewDecoder(bytes.NewReader(output))
	for {
		var p goPackage
		err := decoder.Decode(&p)
		if errors.Is(err, io.EOF) {
			return packages
		}
		if err != nil {
			t.Fatal(err)
		}
		packages = append(packages, p)
	}
}

func TestEveryPackageHasADocComment(t *testing.T) {
	for _, p := range list(t, "work") {
		if p.Doc == "" && len(p.GoFiles) > 0 {
			t.Errorf("%s has no doc comment: say what it owns, what goes in and out, and what it does not do", p.ImportPath)
		}
	}
}

const (
	coordination = "understudy/internal/coordination/"
	streaming    = "understudy/internal/streaming/"
)

// The packages in deterministic only make decisions: they use no network, disk, clock, goroutine or
// global randomness. They may not import the packages in impure.
var deterministic = []string{
	coordination + "jute", coordination + "znode", coordination + "session", coordination + "watch",
	streaming + "cluster", streaming + "record", streaming + "messageset", streaming + "partition", streaming + "journal", streaming + "health", streaming + "compaction", streaming + "acl", streaming + "statemachine", streaming + "txn/lifecycle",
	streaming + "group/classic", streaming + "group/consumer", streaming + "group/offsets", streaming + "group/records",
	streaming + "group/kafka4", streaming + "balance", streaming + "commitlog/producers", streaming + "tiering/catalog", streaming + "standby/plan",
	streaming + "admission", streaming + "commitlog/layout", streaming + "inquiry", "understudy/internal/schemas/catalog",
}

var impure = []string{"net", "os", "crypto/rand", "math/rand", "math/rand/v2", "os/exec", "syscall", "time/tzdata", "log/slog"}

// The packages in zooKeeperMode know that a cluster keeps its metadata in ZooKeeper.
var zooKeeperMode = []string{
	streaming + "registry", streaming + "broker/zkmode", streaming + "broker/registration", coordination + "zkclient", coordination + "jute",
}

func TestDependenciesPointInwards(t *testing.T) {
	for _, p := range list(t, "work") {
		for _, imported := range p.Imports {
			if reason := forbidden(p.ImportPath, imported); reason != "" {
				t.Errorf("%s imports %s: %s", p.ImportPath, imported, reason)
			}
		}
	}
}

func forbidden(importer, imported string) string {
	switch {
	case strings.HasPrefix(importer, coordination) && strings.HasPrefix(imported, streaming):
		return "the coordination half knows nothing of Kafka"
	case strings.HasPrefix(importer, streaming) && strings.HasPrefix(imported, coordination) &&
		imported != coordination+"zkclient" && imported != coordination+"jute":
		return "the streaming half reaches the coordinator through zkclient alone (jute holds its error codes and Stat)"
	case strings.HasPrefix(importer, "understudy/internal/") && strings.HasPrefix(imported, "understudy/cmd"):
		return "cmd wires; nothing depends on it"
	case (importer == streaming+"fetcher" || importer == streaming+"repair") && imported == streaming+"replication":
		return "fetcher and repair know a replica only by their own interfaces"
	case importer == streaming+"broker/api" && slices.Contains(zooKeeperMode, imported):
		return "handlers reach the cluster's stored metadata through the interfaces of api.Mode"
	case strings.HasPrefix(importer, "understudy/internal/tools/verify") && imported == "understudy/internal/tools/trial":
		return "verify works with any cluster, and starts none"
	case importer == "understudy/internal/process/config" && strings.HasPrefix(imported, streaming) && imported != streaming+"cluster":
		return "config hands out plain values; of the streaming half it knows only ids and endpoints (cluster)"
	case slices.Contains(deterministic, importer) && slices.Contains(impure, imported):
		return "this package is deterministic: time, chance, disk and network are handed in by its shell"
	}
	return ""
}

func TestLogsAndReplicasKnowNoTopicByName(t *testing.T) {
	named := regexp.MustCompile(`cluster\.(Offsets|Transactions|RemoteMetadata)Topic\b|\b(group|txn|feed)\.Topic\b|"__(consumer_offsets|transaction_state|remote_log)`)
	for _, p := range list(t, streaming+"commitlog/...", streaming+"controller/...", streaming+"replication/...") {
		for _, file := range p.GoFiles {
			text, err := os.ReadFile(filepath.Join(p.Dir, file))
			if err != nil {
				t.Fatal(err)
			}
			if name := named.Find(text); name != nil {
				t.Errorf("%s/%s has %s: add a rule to cluster.InternalTopics, and use cluster.RulesOf", p.ImportPath, file, name)
			}
		}
	}
}

// licences lists the licences that the program's modules may have, each with a phrase of its text.
// For a module with another licence, decide: add the licence here, or do without the module.
var licences = map[string]string{
	"MIT":        "Permission is hereby granted, free of charge, to any person obtaining a copy",
	"BSD":        "Redistribution and use in source and binary forms, with or without",
	"Apache-2.0": "Apache License",
	"ISC":        "Permission to use, copy, modify, and/or distribute this software for any",
	"MPL-2.0":    "Mozilla Public License, version 2.0",
}

func TestDependenciesHaveKnownLicences(t *testing.T) {
	checked := map[string]bool{}
	for _, p := range list(t, "-deps", "./cmd/understudy") {
		if p.Standard || p.Module == nil || p.Module.Main || checked[p.Module.Path] {
			continue
		}
		checked[p.Module.Path] = true
		if name := licenceOf(p.Module.Dir); name == "" {
			t.Errorf("%s %s has no licence that is known here: see internal/checks/house", p.Module.Path, p.Module.Version)
		} else {
			t.Logf("%-12s %s", name, p.Module.Path)
		}
	}
}

func licenceOf(dir string) string {
	for _, file := range []string{"LICENSE", "LICENSE.txt", "LICENSE.md", "LICENSE-BSD", "LICENCE", "COPYING"} {
		text, err := os.ReadFile(filepath.Join(dir, file))
		if err != nil {
			continue
		}
		folded := strings.Join(strings.Fields(string(text)), " ")
		for _, name := range []string{"Apache-2.0", "MIT", "BSD", "ISC", "MPL-2.0"} {
			if strings.Contains(folded, licences[name]) {
				return name
			}
		}
	}
	return ""
}
