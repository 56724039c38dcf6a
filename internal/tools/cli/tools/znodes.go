package tools

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/process/profile"
	"understudy/internal/tools/admin"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
)

// apacheZooKeeper is the version of Apache ZooKeeper whose command line this is.
const apacheZooKeeper = "3.9.5"

func zkCliTool() *Tool {
	return &Tool{
		Name: "zkCli", About: "Read and change znodes: zkCli -server HOST:PORT ls /. Without a command, it reads commands from stdin.",
		options: []option{
			{"server", textValue, "The coordinators, HOST:PORT,HOST:PORT/CHROOT; default localhost:2181.", ""},
			{"timeout", numberValue, "The session timeout in milliseconds.", ""},
			{"waitforconnection", noValue, "Without effect; it always waits.", ""},
			{"r", noValue, "", "leave it out; the session is never read-only"},
			{"client-configuration", fileValue, "A file with the properties of ZooKeeper's client, for TLS and passwords. $CLIENT_JVMFLAGS can have them, too.", ""},
		},
		takesCommand: true,
		run: func(ctx context.Context, terminal Terminal, args *arguments) error {
			if args.has("server") && args.text("server") == "" {
				return usageError("-server is empty: give HOST:PORT.")
			}
			timeout := time.Duration(args.number("timeout", 30_000)) * time.Millisecond
			client, err := shellClient("CLIENT_JVMFLAGS", args.text("client-configuration"))
			if err != nil {
				return err
			}
			client.Servers, client.SessionTimeout = cmp.Or(args.text("server"), "localhost:2181"), timeout
			return runShell(ctx, terminal, client, args.command)
		},
	}
}

// zookeeperShellTool is Kafka's script for the same program.
func zookeeperShellTool() *Tool {
	return &Tool{
		Name: "zookeeper-shell", About: "Read and change znodes: zookeeper-shell HOST:PORT ls /. Without a command, it reads commands from stdin.",
		takesCommand: true,
		run: func(ctx context.Context, terminal Terminal, args *arguments) error {
			if len(args.command) == 0 {
				return usageError("Give the address of a coordinator, HOST:PORT.")
			}
			server, command, file := args.command[0], args.command[1:], ""
			if len(command) > 1 && command[0] == "-zk-tls-config-file" {
				command, file = command[2:], command[1]
			}
			client, err := shellClient("KAFKA_OPTS", file)
			if err != nil {
				return err
			}
			client.Servers, client.SessionTimeout = server, 30*time.Second
			return runShell(ctx, terminal, client, command)
		},
	}
}

// shellClient returns how to connect, with the properties in an environment variable for Java and in a
// file.
func shellClient(variable, file string) (zkclient.Config, error) {
	properties, err := shellProperties(variable, file)
	if err != nil {
		return zkclient.Config{}, err
	}
	return admin.ZooKeeperClient(properties)
}

func shellProperties(variable, file string) (map[string]string, error) {
	properties, err := profile.Read(file)
	all := admin.JVMProperties(variable)
	maps.Copy(all, properties)
	return all, err
}

// shell is a session with a ZooKeeper ensemble that executes commands.
type shell struct {
	*zkclient.Client
	terminal Terminal
}

// ZnodeCommands returns the names of zkCli's commands.
func ZnodeCommands() []string { return slices.Sorted(maps.Keys(shellCommands)) }

// connect begins a session with an ensemble, after it has ended the present one. If it fails, the
// shell has no session: commands that are meant for one ensemble must never reach another.
func (s *shell) connect(ctx context.Context, client zkclient.Config) error {
	s.disconnect()
	connecting, cancel := context.WithTimeout(ctx, admin.RequestTimeout)
	defer cancel()
	notify := func(kind jute.EventType, path string, zxid jute.Zxid) {
		fmt.Fprintf(s.terminal.Out, "\nWATCHER::\n\nWatchedEvent state:SyncConnected type:%s path:%s zxid: %d\n", kind, path, zxid)
	}
	client.OnEvent = func(e zkclient.Event) { notify(e.Type, e.Path, e.Zxid) }
	session, err := zkclient.Connect(connecting, client)
	if err == nil {
		s.Client = session
		notify(jute.EventNone, "null", -1)
	}
	return err
}

func (s *shell) disconnect() {
	if s.Client != nil {
		_ = s.Close() // otherwise the session ends by its timeout
		s.Client = nil
	}
}

func runShell(ctx context.Context, terminal Terminal, client zkclient.Config, command []string) error {
	fmt.Fprintln(terminal.Out, "Connecting to", client.Servers)
	s := &shell{terminal: terminal}
	if err := s.connect(ctx, client); err != nil {
		return err
	}
	defer s.disconnect()
	if len(command) > 0 {
		return s.execute(ctx, command)
	}
	fmt.Fprintln(terminal.Out, "Welcome to ZooKeeper!")
	count, last := 0, error(nil)
	prompt := func() string {
		state := "CONNECTED"
		if s.Client == nil {
			state = "CLOSED"
		}
		return fmt.Sprintf("[zk: %s(%s) %d] ", client.Servers, state, count)
	}
	for line, err := range ReadLines(ctx, terminal, prompt) {
		if err != nil {
			return err
		}
		switch words := shellWords(line); {
		case len(words) == 0:
			continue
		case words[0] == "quit":
			return last
		case words[0] == "close":
			s.disconnect()
		case words[0] == "connect":
			if len(words) > 1 {
				client.Servers = words[1]
			}
			last = s.connect(ctx, client)
		case s.Client == nil:
			last = errors.New("Not connected")
		default:
			last = s.execute(ctx, words)
		}
		if last != nil && !errors.As(last, new(ExitStatus)) {
			fmt.Fprintln(terminal.Err, last)
			last = ExitStatus(1)
		}
		count++
	}
	return last
}

var (
	shellWord   = regexp.MustCompile(`\s*([^"'\s]\S*|"[^"]*"|'[^']*')\s*`)
	shellQuoted = regexp.MustCompile(`^(?:"(.*)"|'(.*)')$`)
)

func shellWords(line string) []string {
	var words []string
	for _, match := range shellWord.FindAllStringSubmatch(line, -1) {
		word := match[1]
		if quoted := shellQuoted.FindStringSubmatch(word); quoted != nil {
			word = quoted[1] + quoted[2]
		}
		words = append(words, word)
	}
	return words
}

// shellCommand is a command of zkCli.
type shellCommand struct {
	options string // one letter each; a colon follows those that take a value
	words   int    // how many words it needs at least
	usage   string
	run     func(ctx context.Context, s *shell, options map[string]string, words []string) error
}

var shellCommands = map[string]shellCommand{
	"addauth":              {"", 1, "scheme auth", shellAuthenticates},
	"addWatch":             {"m:", 1, addWatchUsage, shellAddsWatch},
	"backup":               {"", 1, "file", shellBacksUp},
	"config":               {"cws", 0, "[-c] [-w] [-s]", shellGetsConfig},
	"create":               {"sect:", 1, "[-s] [-e] [-c] [-t ttl] path [data] [acl]", shellCreates},
	"delquota":             {"nbNB", 1, "[-n|-b|-N|-B] path", shellDeletesQuota},
	"delete":               {"v:", 1, "[-v version] path", shellDeletes},
	"deleteall":            {"b:", 1, "path [-b batch size]", shellDeletesTree},
	"get":                  {"swb", 1, "[-s] [-w] [-b] path", shellGets},
	"getAcl":               {"s", 1, "[-s] path", shellGetsACL},
	"getAllChildrenNumber": {"", 1, "path", shellCountsTree},
	"getEphemerals":        {"", 0, "path", shellListsEphemerals},
	"listquota":            {"", 1, "path", shellListsQuota},
	"ls":                   {"swR", 1, "[-s] [-w] [-R] path", shellLists},
	"reconfig":             {"sv:f:m:a:r:", 0, reconfigUsage, shellReconfigures},
	"removewatches":        {"cdpral", 1, "path [-c|-d|-a] [-l]", shellRemovesWatches},
	"set":                  {"sv:b", 2, "path data [-s] [-v version] [-b]", shellSets},
	"setAcl":               {"sv:R", 2, "[-s] [-v version] [-R] path acl", shellSetsACL},
	"setquota":             {"n:b:N:B:", 1, "-n|-b|-N|-B val path", shellSetsQuota},
	"stat":                 {"w", 1, "[-w] path", shellStats},
	"sync":                 {"", 1, "path", shellSyncs},
	"version":              {"", 0, "", shellVersion},
	"whoami":               {"", 0, "", shellListsIdentities},
}

func (s *shell) execute(ctx context.Context, words []string) error {
	name := words[0]
	command, known := shellCommands[name]
	if !known {
		fmt.Fprintf(s.terminal.Err, "Command not found: %s\n", name)
		return ExitStatus(127)
	}
	if name == "reconfig" {
		words = abbreviated(words, "-file", "-members", "-add", "-remove")
	}
	options, words, err := shellOptions(command.options, words[1:])
	if err != nil {
		return err
	}
	if len(words) < command.words {
		return errors.New(strings.TrimSpace(name + " " + command.usage))
	}
	if slices.Contains([]string{"delete", "deleteall", "set"}, name) && len(words) > command.words { // Apache's ignores it
		return fmt.Errorf("%q is a word too many: write %s %s", words[command.words], name, command.usage)
	}
	return command.run(ctx, s, options, words)
}

// abbreviated replaces long options with their first letters.
func abbreviated(words []string, long ...string) []string {
	words = slices.Clone(words)
	for i, word := range words {
		if slices.Contains(long, word) {
			words[i] = word[:2]
		}
	}
	return words
}

// shellOptions separates the options of a command from its other words. -1 is a word.
func shellOptions(known string, words []string) (options map[string]string, rest []string, err error) {
	options = map[string]string{}
	for i := 0; i < len(words); i++ {
		letters, isOption := strings.CutPrefix(words[i], "-")
		if _, err := strconv.ParseFloat(letters, 64); err == nil || !isOption || letters == "" {
			rest = append(rest, words[i])
			continue
		}
		for letters != "" {
			letter := letters[:1]
			at := strings.Index(known, letter)
			if at < 0 || letter == ":" {
				return nil, nil, fmt.Errorf("Unrecognized option: %s", words[i])
			}
			letters = letters[1:]
			if !strings.HasPrefix(known[at+1:], ":") {
				options[letter] = ""
				continue
			}
			if letters == "" {
				if i++; i == len(words) {
					return nil, nil, fmt.Errorf("Missing argument for option: %s", letter)
				}
				letters = words[i]
			}
			if earlier, repeated := options[letter]; repeated && earlier != letters && letter == "v" {
				return nil, nil, errors.New("-v has two values; give it once")
			}
			options[letter], letters = letters, ""
		}
	}
	return options, rest, nil
}

func has(options map[string]string, letter string) bool {
	_, given := options[letter]
	return given
}

// shellVersionOf reads the option -v: the version that a znode must have.
func shellVersionOf(options map[string]string) (int32, error) {
	if !has(options, "v") {
		return zkclient.AnyVersion, nil
	}
	version, err := strconv.ParseInt(options["v"], 10, 32)
	if err != nil {
		return 0, fmt.Errorf("-v %s: give the version as a number", options["v"])
	}
	return int32(version), nil
}

func (s *shell) printStat(options map[string]string, stat *jute.Stat) {
	if has(options, "s") {
		fmt.Fprint(s.terminal.Out, admin.StatText(stat))
	}
}

func shellAuthenticates(ctx context.Context, s *shell, _ map[string]string, words []string) error {
	_, err := admin.DoZnode(ctx, s.Client, zkclient.Authenticate(words[0], []byte(strings.Join(words[1:], ""))))
	return err
}

func shellCreates(ctx context.Context, s *shell, options map[string]string, words []string) error {
	var data []byte
	if len(words) > 1 {
		data = []byte(words[1])
	}
	op := zkclient.CreateContainer(words[0], data)
	if !has(options, "c") {
		flags := zkclient.Persistent
		if has(options, "e") {
			flags |= zkclient.Ephemeral
		}
		if has(options, "s") {
			flags |= zkclient.Sequential
		}
		op = zkclient.Create(words[0], data, flags)
	} else if has(options, "e") || has(options, "s") {
		return errors.New("-c cannot be combined with -s or -e. Containers cannot be ephemeral or sequential.")
	}
	if has(options, "t") {
		ttlMs, err := strconv.ParseInt(options["t"], 10, 64)
		switch {
		case err != nil:
			return errors.New("-t argument must be a long value")
		case has(options, "e"):
			return errors.New("TTLs cannot be used with Ephemeral znodes")
		case has(options, "c"):
			return errors.New("TTLs cannot be used with Container znodes")
		case ttlMs <= 0 || ttlMs > jute.TTLMsMax:
			return fmt.Errorf("ttl must be positive and cannot be larger than: %d", int64(jute.TTLMsMax))
		}
		op = zkclient.CreateTTL(words[0], data, has(options, "s"), time.Duration(ttlMs)*time.Millisecond)
	}
	if len(words) > 2 {
		var err error
		if op.ACL, err = admin.ParseACL(words[2]); err != nil {
			return err
		}
	}
	result, err := admin.DoZnode(ctx, s.Client, op)
	if err == nil {
		fmt.Fprintln(s.terminal.Err, "Created", result.Path)
	}
	return err
}

func shellDeletes(ctx context.Context, s *shell, options map[string]string, words []string) error {
	version, err := shellVersionOf(options)
	if err == nil {
		_, err = admin.DoZnode(ctx, s.Client, zkclient.Delete(words[0], version))
	}
	return err
}

func shellDeletesTree(ctx context.Context, s *shell, _ map[string]string, words []string) error {
	return admin.DeleteZnodes(ctx, s.Client, words[0])
}

func shellGets(ctx context.Context, s *shell, options map[string]string, words []string) error {
	result, err := admin.DoZnode(ctx, s.Client, zkclient.GetData(words[0], has(options, "w")))
	if err != nil {
		return err
	}
	text := string(result.Data)
	if result.Data == nil {
		text = "null"
	}
	if has(options, "b") {
		text = base64.StdEncoding.EncodeToString([]byte(text))
	}
	fmt.Fprintln(s.terminal.Out, text)
	s.printStat(options, &result.Stat)
	return nil
}

func shellGetsACL(ctx context.Context, s *shell, options map[string]string, words []string) error {
	result, err := admin.DoZnode(ctx, s.Client, zkclient.GetACL(words[0]))
	if err != nil {
		return err
	}
	for _, acl := range result.ACL {
		fmt.Fprintf(s.terminal.Out, "'%s,'%s\n: %s\n", acl.ID.Scheme, acl.ID.ID, admin.PermissionText(acl.Perms))
	}
	s.printStat(options, &result.Stat)
	return nil
}

func shellCountsTree(ctx context.Context, s *shell, _ map[string]string, words []string) error {
	all, err := admin.ZnodeTree(ctx, s.Client, words[0])
	if err == nil {
		fmt.Fprintln(s.terminal.Out, len(all)-1)
	}
	return err
}

func shellLists(ctx context.Context, s *shell, options map[string]string, words []string) error {
	if has(options, "R") {
		all, err := admin.ZnodeTree(ctx, s.Client, words[0])
		if err == nil {
			fmt.Fprintln(s.terminal.Out, strings.Join(all, "\n"))
		}
		return err
	}
	result, err := admin.DoZnode(ctx, s.Client, zkclient.Children(words[0], has(options, "w")))
	if err != nil {
		return err
	}
	slices.Sort(result.Children)
	fmt.Fprintf(s.terminal.Out, "[%s]\n", strings.Join(result.Children, ", "))
	s.printStat(options, &result.Stat)
	return nil
}

func shellSets(ctx context.Context, s *shell, options map[string]string, words []string) error {
	data := []byte(words[1])
	version, err := shellVersionOf(options)
	if err == nil && has(options, "b") {
		data, err = base64.StdEncoding.DecodeString(words[1])
	}
	if err != nil {
		return err
	}
	result, err := admin.DoZnode(ctx, s.Client, zkclient.SetData(words[0], data, version))
	if err == nil {
		s.printStat(options, &result.Stat)
	}
	return err
}

func shellSetsACL(ctx context.Context, s *shell, options map[string]string, words []string) error {
	acl, err := admin.ParseACL(words[1])
	if err != nil {
		return err
	}
	version, err := shellVersionOf(options)
	if err != nil {
		return err
	}
	paths := words[:1]
	if has(options, "R") {
		if paths, err = admin.ZnodeTree(ctx, s.Client, words[0]); err != nil {
			return err
		}
	}
	for i, path := range paths {
		result, err := admin.DoZnode(ctx, s.Client, zkclient.SetACL(path, acl, version))
		if err != nil {
			return admin.Partly("replaced the ACL of %s", paths[:i], paths[i:], err)
		}
		if !has(options, "R") {
			s.printStat(options, &result.Stat)
		}
	}
	return nil
}

func shellStats(ctx context.Context, s *shell, options map[string]string, words []string) error {
	result, err := admin.DoZnode(ctx, s.Client, zkclient.Exists(words[0], has(options, "w")))
	if err == nil {
		fmt.Fprint(s.terminal.Out, admin.StatText(&result.Stat))
	}
	return err
}

func shellSyncs(ctx context.Context, s *shell, _ map[string]string, words []string) error {
	_, err := admin.DoZnode(ctx, s.Client, zkclient.Sync(words[0]))
	if err == nil {
		fmt.Fprintln(s.terminal.Out, "Sync is OK")
	}
	return err
}

func shellVersion(_ context.Context, s *shell, _ map[string]string, _ []string) error {
	fmt.Fprintf(s.terminal.Out, "ZooKeeper CLI version: %s (understudy %s)\n", apacheZooKeeper, s.terminal.Version)
	return nil
}
