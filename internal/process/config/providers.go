package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// A value can refer to other sources: ${env:NAME}, ${file:PATH:KEY} or ${dir:PATH:FILE}. The names
// before the colon are those in config.providers, which belong to classes of Kafka (KIP-297, KIP-421).
const providersKey = "config.providers"

// providerForm is Kafka's own pattern (ConfigTransformer).
var providerForm = regexp.MustCompile(`\$\{([^}]*?):(?:([^}]*?):)?([^}]*?)\}`)

// provider returns the value of a key at a path. The parameters are those of config.providers.NAME.param.
type provider func(parameters map[string]string, path, key string) (string, error)

var providers = map[string]provider{
	"EnvVarConfigProvider": fromEnvironment, "FileConfigProvider": fromFile, "DirectoryConfigProvider": fromDirectory,
}

// ResolveProviders replaces the references in the values of a file that the user of this machine has
// written. Values that come from clients must never get here: they could name any file.
func ResolveProviders(values map[string]string) error {
	names := list(values[providersKey])
	if len(names) == 0 {
		return nil
	}
	var problems Problems
	prefixOf := func(name string) string { return providersKey + "." + name + "." }
	known, parameters := map[string]provider{}, map[string]map[string]string{}
	for _, name := range names {
		class := values[prefixOf(name)+"class"]
		simple, isKafkas := strings.CutPrefix(strings.TrimSpace(class), "org.apache.kafka.common.config.provider.")
		if known[name] = providers[simple]; known[name] == nil || !isKafkas {
			problems.add(prefixOf(name)+"class", class, "is none of Kafka's own providers", "use EnvVarConfigProvider, FileConfigProvider or DirectoryConfigProvider of org.apache.kafka.common.config.provider")
			delete(known, name)
		}
		parameters[name] = map[string]string{}
		for key, value := range values {
			if parameter, found := strings.CutPrefix(key, prefixOf(name)+"param."); found {
				parameters[name][parameter] = value
			}
		}
	}
	for _, key := range sortedKeys(values) {
		if strings.HasPrefix(key, providersKey) {
			delete(values, key)
			continue
		}
		values[key] = providerForm.ReplaceAllStringFunc(values[key], func(reference string) string {
			parts := providerForm.FindStringSubmatch(reference)
			read := known[parts[1]]
			if read == nil {
				return reference
			}
			value, err := read(parameters[parts[1]], parts[2], parts[3])
			if err != nil {
				problems.add(key, reference, err.Error(), "correct the reference, or what it names")
			}
			return value
		})
	}
	return problems.err()
}

func fromEnvironment(parameters map[string]string, path, key string) (string, error) {
	if path != "" {
		return "", errors.New("a variable of the environment has no path")
	}
	if pattern := parameters["allowlist.pattern"]; pattern != "" {
		allowed, err := regexp.Compile("^(?:" + pattern + ")$")
		if err != nil {
			return "", fmt.Errorf("allowlist.pattern: %w", err)
		}
		if !allowed.MatchString(key) {
			return "", errors.New("allowlist.pattern does not allow this variable")
		}
	}
	value, found := os.LookupEnv(key)
	if !found {
		return "", errors.New("the environment has no such variable")
	}
	return value, nil
}

// fromFile reads a properties file, whose encoding is UTF-8 here.
func fromFile(parameters map[string]string, path, key string) (string, error) {
	content, err := readAllowed(parameters, path)
	if err != nil {
		return "", err
	}
	values, err := parseProperties(content)
	if err != nil {
		return "", errors.New("the file is no properties file")
	}
	value, found := values[key]
	if !found {
		return "", errors.New("the file has no such key")
	}
	return value, nil
}

// fromDirectory reads a file of which a value is the whole content, except the end of its last line.
func fromDirectory(parameters map[string]string, path, key string) (string, error) {
	if key == "" || key != filepath.Base(key) {
		return "", errors.New("it does not name a file in the directory")
	}
	content, err := readAllowed(parameters, filepath.Join(path, key))
	return strings.TrimRight(string(content), "\r\n"), err
}

// readAllowed reads a file if allowed.paths is not set or has a directory above it.
func readAllowed(parameters map[string]string, path string) ([]byte, error) {
	path = filepath.Clean(path)
	above := func(allowed string) bool {
		relative, err := filepath.Rel(filepath.Clean(allowed), path)
		return err == nil && relative != ".." && !strings.HasPrefix(relative, ".."+string(filepath.Separator))
	}
	if allowed := list(parameters["allowed.paths"]); len(allowed) > 0 && !slices.ContainsFunc(allowed, above) {
		return nil, errors.New("allowed.paths does not allow this file")
	}
	return os.ReadFile(path)
}
