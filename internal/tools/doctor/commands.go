package doctor

import (
	"cmp"
	"slices"
	"strings"

	"understudy/internal/tools/admin"
)

// The commands in remedies run as they are printed, in the shell in which doctor has run. So they begin with this
// program, carry the user's login, and quote each word that a client or a server has chosen.

// bootstrap returns the value for --cluster.
func bootstrap(s *admin.ClusterState) string { return shellWord(cmp.Or(s.Profile, servers(s))) }

func servers(s *admin.ClusterState) string {
	return cmp.Or(s.Servers, cmp.Or(s.Addresses()...), "HOST:PORT")
}

// tool returns the call of one of Apache's tools, up to its action.
func tool(s *admin.ClusterState, name string) string {
	call, option := "understudy tool "+name+" --bootstrap-server "+shellWord(servers(s)), " --command-config "
	if s.Profile == "" {
		return call
	}
	if name == "kafka-leader-election" {
		option = " --admin.config "
	}
	return call + option + shellWord(s.Profile)
}

// shellWord quotes a text if it needs that. Fish also reads a backslash within quotes, so that stays outside them.
func shellWord(text string) string {
	if text != "" && strings.Trim(strings.ToLower(text), "abcdefghijklmnopqrstuvwxyz0123456789._-/:,") == "" {
		return text
	}
	return "'" + strings.NewReplacer("'", `'\''`, `\`, `'\\'`).Replace(text) + "'"
}

// CalledAs returns the findings for a user who calls the program by a path or another name. "" is the usual name.
func (f Findings) CalledAs(program string) Findings {
	f, program = slices.Clone(f), shellWord(cmp.Or(program, "understudy"))
	for i := range f {
		for _, command := range []*string{&f[i].Command, &f[i].LastResortCommand} {
			if rest, ours := strings.CutPrefix(*command, "understudy "); ours {
				if strings.HasPrefix(rest, "znode --zookeeper ") { // two calls, and no name that a client has chosen
					rest = strings.ReplaceAll(rest, " && understudy ", " && "+program+" ")
				}
				*command = program + " " + rest
			}
		}
	}
	return f
}
