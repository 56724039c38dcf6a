package config

import (
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// A properties file has no quotes, and comments only on lines of their own. Apache's servers use such a
// value as it is: they make a folder whose name has quotes, for example, and start without the old data.

// freeTexts are keys whose values can have any character.
var freeTexts = []string{"broker.rack", "sasl.kerberos.principal.to.local.rules", "security.auth_to_local", "ssl.principal.mapping.rules", oneLogDir}

var (
	trailingComment = regexp.MustCompile(`\s#.*$`)
	windowsDrive    = regexp.MustCompile(`^[A-Za-z]:`)
	windowsPath     = regexp.MustCompile(`^[A-Za-z]:[/\\]`)
)

// misread returns why a value cannot mean what it says, and what was meant instead. k is nil for keys that
// are not in the table.
func (k *key) misread(name, value string) (reason, remedy, meant string) {
	unknown := k == nil && !isMemberKey(name)
	secret := k != nil && k.typ == Password
	if unknown || secret || slices.Contains(freeTexts, name) {
		return "", "", ""
	}
	isPath := k != nil && (strings.HasSuffix(name, ".location") || slices.Contains([]string{"dataDir", "dataLogDir", "dynamicConfigFile", jaasFile, krb5File, "log.dir", "log.dirs"}, name))
	items := []string{value}
	if name == "log.dirs" || k != nil && k.typ == List {
		items = list(value)
	}
	for _, item := range items {
		if isPath {
			if _, err := os.Stat(item); err == nil {
				continue // it is really called that
			}
		}
		switch {
		case strings.HasPrefix(item, `"`) || strings.HasPrefix(item, "'"):
			return "has quotes, which belong to the value in a properties file", "remove them", strings.NewReplacer(`"`, "", "'", "").Replace(value)
		case trailingComment.MatchString(item) && name != "super.users":
			return "has a comment, which belongs to the value in a properties file", "write it on a line of its own", trailingComment.ReplaceAllString(value, "")
		case !isPath:
		case strings.HasPrefix(item, "~") || strings.HasPrefix(item, "$"):
			return "has " + item[:1] + ", which only a shell replaces", "write the whole path", value
		case windowsDrive.MatchString(item) && !windowsPath.MatchString(item) || strings.ContainsAny(item, "\t\n\f\r"):
			return "lacks its backslashes, because a properties file needs two for one", `write C:/folder or C:\\folder`, value
		case windowsDrive.MatchString(item) && runtime.GOOS != "windows":
			return "is a path of Windows, and this system is " + runtime.GOOS, "write the path that the folder has here", value
		}
	}
	return "", "", ""
}

// asJava returns a value of a zoo.cfg as ZooKeeper's own code reads it: words in any case, their synonyms, and
// hexadecimal numbers.
func (k *key) asJava(value string) string {
	switch k.typ {
	case Int, Long:
		digits, found := strings.CutPrefix(strings.ToLower(value), "0x")
		if whole, err := strconv.ParseInt(digits, 16, 64); found && err == nil {
			return strconv.FormatInt(whole, 10)
		}
	case Bool: // Java reads every word but true as false. So "no" means what it says, and "yes" does not.
		if strings.EqualFold(value, "no") && (protects(k.name) || k.name == "allowSaslFailedClients" || strings.HasPrefix(k.name, "kerberos.") || strings.HasPrefix(k.name, "quorum.auth.")) {
			return "false"
		}
	case String:
		if k.name == "DigestAuthenticationProvider.digestAlg" && (strings.EqualFold(value, "SHA") || strings.EqualFold(value, "SHA-1")) {
			return k.fallback // Java's other names for it
		}
		if k.check != nil {
			if i := slices.IndexFunc(k.check.allowed, func(word string) bool { return strings.EqualFold(word, value) }); i >= 0 {
				return k.check.allowed[i]
			}
		}
	}
	return value
}
