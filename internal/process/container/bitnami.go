package container

import (
	"errors"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// The volumes of Bitnami's images. A volume can also be mounted above or below these folders.
const (
	bitnamiKafka     = "/bitnami/kafka"
	bitnamiZooKeeper = "/bitnami/zookeeper"
)

// replacesBitnami reports whether the image is the variant for Bitnami's, or has one of their volumes. Files for other
// images can have such a mount left over, so the data decide first, and then a volume for the other images' folders.
func replacesBitnami(environment map[string]string, files fs.FS, volume string, hasData func(folder string) bool, others ...string) bool {
	if environment["UNDERSTUDY_IMAGE"] == "bitnami" {
		return true
	}
	elsewhere := slices.ContainsFunc(others, func(folder string) bool {
		return !strings.HasPrefix(folder, volume) && (hasData(folder) || onVolume(files, folder))
	})
	return isMounted(files, volume) && (hasData(volume+"/data") || !elsewhere)
}

// isYes reads a variable as Bitnami's scripts do.
func isYes(text string) bool {
	return text == "1" || strings.EqualFold(text, "yes") || strings.EqualFold(text, "true")
}

// denies reports whether a variable is set to anything but yes. Bitnami's images needed some of them at
// every start; here only an explicit no counts.
func denies(environment map[string]string, name string) bool {
	return environment[name] != "" && !isYes(environment[name])
}

// secret returns the value of a variable, or the content of the file that NAME_FILE names.
func secret(environment map[string]string, files fs.FS, name string) (string, error) {
	file := environment[name+"_FILE"]
	if file == "" {
		return environment[name], nil
	}
	content, err := readFile(files, file)
	if err != nil {
		return "", errors.New(name + "_FILE names a file that cannot be read: " + err.Error())
	}
	return strings.TrimRight(string(content), "\r\n"), nil
}

// fileVariable matches NAME_FILE, and pathVariable those among them that are settings themselves.
var (
	fileVariable = regexp.MustCompile(`^((?:ZOO_|KAFKA_|ALLOW_).+|JVMFLAGS)_FILE$`)
	pathVariable = regexp.MustCompile(`(STORE|_CONF|_JAAS|_LOG|_PID)_FILE$`)
)

// withFileVariables returns the environment with the content of each NAME_FILE as NAME. Bitnami's scripts skip a file
// that they cannot read; secret reports it.
func withFileVariables(environment map[string]string, files fs.FS) map[string]string {
	read := map[string]string{}
	maps.Copy(read, environment)
	for variable := range environment {
		if found := fileVariable.FindStringSubmatch(variable); found != nil && !pathVariable.MatchString(variable) {
			if value, err := secret(environment, files, found[1]); err == nil {
				read[found[1]] = value
				delete(read, variable)
			}
		}
	}
	return read
}

// items splits a list as Bitnami's scripts do.
func items(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(",; \t\n", r) })
}

// user is an account that variables define.
type user struct{ name, password string }

// options returns the options of a login module that logs in as the user.
func (u user) options() string { return quoted("username", u.name) + quoted("password", u.password) }

// userOf reads the variables PREFIX_USER and PREFIX_PASSWORD.
func userOf(environment map[string]string, files fs.FS, prefix string) (user, error) {
	name, nameErr := secret(environment, files, prefix+"_USER")
	password, passwordErr := secret(environment, files, prefix+"_PASSWORD")
	return user{name, password}, errors.Join(nameErr, passwordErr)
}

// usersOf pairs the items of the variables PREFIX_USERS and PREFIX_PASSWORDS.
func usersOf(environment map[string]string, files fs.FS, prefix string) ([]user, error) {
	nameList, nameErr := secret(environment, files, prefix+"_USERS")
	passwordList, passwordErr := secret(environment, files, prefix+"_PASSWORDS")
	if err := errors.Join(nameErr, passwordErr); err != nil {
		return nil, err
	}
	names, passwords := items(nameList), items(passwordList)
	if len(names) != len(passwords) {
		return nil, errors.New(prefix + "_USERS and " + prefix + "_PASSWORDS have different numbers of items: give each user one password")
	}
	users := make([]user, len(names))
	for i := range names {
		users[i] = user{names[i], passwords[i]}
	}
	return users, nil
}

// accepting returns the options of a login module that accepts the users.
func accepting(users ...user) string {
	var options strings.Builder
	for _, u := range users {
		options.WriteString(quoted("user_"+u.name, u.password))
	}
	return options.String()
}

// digestSection returns a section of a JAAS file for ZooKeeper's logins.
func digestSection(name, options string) string {
	return name + " { org.apache.zookeeper.server.auth.DigestLoginModule required" + options + "; };"
}

// setDefault sets a key that has no value yet.
func setDefault(values map[string]string, key, value string) {
	if values[key] == "" && value != "" {
		values[key] = value
	}
}

// quoted returns an option of a login module.
func quoted(name, value string) string {
	return " " + name + `="` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(value) + `"`
}

// firstFile returns the first path that exists, or "".
func firstFile(files fs.FS, name string, folders ...string) string {
	for _, folder := range folders {
		if _, err := fs.Stat(files, strings.TrimPrefix(path.Join(folder, name), "/")); err == nil {
			return path.Join(folder, name)
		}
	}
	return ""
}
