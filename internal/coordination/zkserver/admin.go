package zkserver

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/coordination/apache"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
)

// Admin configures ZooKeeper's admin server.
type Admin struct {
	CommandURL string // for example /commands
	Snapshots  bool   // the command snapshot is allowed
	// Settings are the keys of zoo.cfg at the start, without secrets.
	Settings map[string]string
}

// AdminHandler answers the commands of ZooKeeper's admin server.
func (s *Server) AdminHandler(config Admin) http.Handler {
	config.CommandURL = strings.TrimSuffix(config.CommandURL, "/")
	return &adminHandler{reporter{s}, config, slices.Concat(commands, config.commands())}
}

type adminHandler struct {
	reporter
	Admin
	commands []command
}

func (h *adminHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name, found := strings.CutPrefix(r.URL.Path+"/", h.CommandURL+"/")
	name = strings.TrimSuffix(name, "/")
	at := slices.IndexFunc(h.commands, func(c command) bool { return slices.Contains(c.names, name) })
	switch {
	case !found:
		http.NotFound(w, r)
	case r.Method != http.MethodGet && r.Method != http.MethodHead && r.Method != http.MethodPost:
		w.WriteHeader(http.StatusMethodNotAllowed)
	case name == "":
		w.Header().Set("Content-Type", "text/html")
		names := []string{"restore", "snapshot"}
		for _, c := range h.commands {
			names = append(names, c.names[0])
		}
		for _, name := range slices.Sorted(slices.Values(names)) {
			fmt.Fprintf(w, "<a href=\"%s/%s\">%[2]s</a>\n<br/>\n", h.CommandURL, name)
		}
	case name == "snapshot" || name == "snap":
		if status, problem := h.snapshot(w, r); problem != "" {
			writeAnswer(w, status, name, object{"error": problem})
		}
	case name == "restore" || name == "rest":
		writeAnswer(w, http.StatusNotImplemented, name, object{"error": "A running member keeps its state. Stop all " +
			"members, and run on each: understudy coordinator restore FILE"})
	case at < 0: // with status 200, like the next: health checks read "error"
		writeAnswer(w, http.StatusOK, name, object{"error": "Unknown command: " + name})
	case !h.commands[at].withoutQuorum && !h.server.member.Serving() && !h.server.readOnly():
		writeAnswer(w, http.StatusOK, name, object{"error": notServing})
	case h.commands[at].names[0] == "set_trace_mask":
		writeAnswer(w, http.StatusOK, "set_trace_mask", h.setTraceMask(r.URL.Query()))
	default:
		writeAnswer(w, http.StatusOK, h.commands[at].names[0], h.commands[at].answer(h.reporter))
	}
}

// commands are those that show the settings. ZooKeeper has most keys of zoo.cfg as system properties, too.
func (a *Admin) commands() []command {
	file, properties := strings.Builder{}, object{}
	for _, key := range slices.Sorted(maps.Keys(a.Settings)) {
		fmt.Fprintf(&file, "%s=%s\n", key, a.Settings[key])
		properties["zookeeper."+key] = a.Settings[key]
	}
	return []command{
		{[]string{"initial_configuration", "icfg"}, func(reporter) object { return object{"initial_configuration": file.String()} }, false},
		{[]string{"system_properties", "sysp"}, func(r reporter) object {
			all := showEnvironment(r)
			maps.Copy(all, properties)
			return all
		}, true},
	}
}

func (h *adminHandler) setTraceMask(query url.Values) object {
	const needed = "setTraceMask requires long traceMask argument"
	mask, err := strconv.ParseInt(query.Get("traceMask"), 10, 64)
	switch {
	case !query.Has("traceMask"):
		return object{"error": needed}
	case err != nil:
		return object{"error": needed + ", got " + query.Get("traceMask")}
	}
	h.server.traceMask.Store(mask)
	return object{"tracemask": mask}
}

// keyOfLine matches the key at the beginning of a line of indented JSON.
var keyOfLine = regexp.MustCompile(`(?m)^( *"(?:[^"\\]|\\.)*"):`)

// writeAnswer writes a space before each colon, as ZooKeeper does: scripts search for `"error" : null`.
func writeAnswer(w http.ResponseWriter, status int, command string, fields object) {
	answer := object{"command": command, "error": nil}
	maps.Copy(answer, fields)
	text, err := json.MarshalIndent(answer, "", "  ")
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(keyOfLine.ReplaceAll(text, []byte("$1 :"))) // the client has left
}

// snapshot sends a backup, or returns why not.
func (h *adminHandler) snapshot(w http.ResponseWriter, r *http.Request) (status int, problem string) {
	auth := h.identities(r)
	switch {
	case r.Header.Get("Authorization") == "":
		return http.StatusUnauthorized, "Auth info is missing for the command"
	case auth == nil:
		return http.StatusUnauthorized, "Not authenticated"
	case !h.Snapshots:
		return http.StatusServiceUnavailable, "admin.snapshot.enabled is false"
	case strings.EqualFold(r.URL.Query().Get("streaming"), "false"):
		return http.StatusNotImplemented, "A backup is only sent, and not stored on the server: leave out streaming=false"
	case h.server.catchUp(r.Context().Done()) != nil:
		return http.StatusServiceUnavailable, notServing
	}
	state, release, code := h.server.freeze(auth, r.RemoteAddr)
	switch code {
	case jute.NoAuth:
		return http.StatusForbidden, "Not authorized"
	case jute.ThrottledOp:
		return http.StatusTooManyRequests, "Other backups are in progress"
	}
	defer release()
	var size byteCount
	members := h.server.firstList()
	_ = apache.WriteSnapshot(&size, state, members) // counting cannot fail
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(backupTimeout))
	maps.Copy(w.Header(), http.Header{
		"Content-Type": {"application/octet-stream"}, "Content-Length": {fmt.Sprint(size)},
		"last_zxid": {fmt.Sprintf("%#x", int64(state.LastZxid()))}, "snapshot_size": {fmt.Sprint(size)},
	})
	_ = apache.WriteSnapshot(w, state, members) // the client misses a part of the length
	return http.StatusOK, ""
}

type byteCount int64

func (n *byteCount) Write(p []byte) (int, error) {
	*n += byteCount(len(p))
	return len(p), nil
}

// identities reads "Authorization: digest user:password", "ip" or "x509"; nil if the client port
// would not serve such a client. Headers of proxies do not count: any client can send them.
func (h *adminHandler) identities(r *http.Request) []jute.ID {
	config := &h.server.config
	scheme, credentials, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	id := znode.DigestID(credentials)
	switch {
	case config.Required != nil && !slices.Contains(config.Required, scheme):
		return nil
	case scheme == znode.SchemeIP:
		host, _, _ := net.SplitHostPort(r.RemoteAddr)
		return []jute.ID{{Scheme: scheme, ID: host}}
	case scheme == znode.SchemeX509 && r.TLS != nil:
		return h.server.ownerOf(r.TLS.PeerCertificates)
	case scheme != znode.SchemeDigest || credentials == "":
		return nil
	case id.ID == config.SuperDigest:
		return []jute.ID{{Scheme: znode.SchemeSuper}, id}
	}
	return []jute.ID{id}
}
