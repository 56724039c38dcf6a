// Package console has pages about the brokers, topics, records, groups, schemas, ACLs, elections and znodes of a cluster.
// It asks the brokers and the ensemble like any client, so it works with any cluster, and keeps nothing but the samples
// of its charts. The pages are made here and work without JavaScript; with it, they follow every change. Their files are
// part of the program, so they load nothing from the network.
//
// A viewer asks the cluster as one user. Its pages are made from one snapshot, whose parts are read again when
// snapshot.due says so: the larger the cluster, the less often.
package console

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/process/web"
	"understudy/internal/security/keystore"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/schemaregistry"
)

//go:embed pages page.css page.js font/atkinson-hyperlegible-next.woff2
var files embed.FS

// Config of a console.
type Config struct {
	Address string // host:port; port 0 takes a free one
	// Ensemble connects to the ensemble of the cluster that the console shows. Without Servers, Cluster
	// leads to them.
	Ensemble zkclient.Config
	// Logins are those of the ensemble, if the console is inside one of its members and so needs none itself.
	Logins EnsembleLogins
	// Cluster says how to reach the brokers. Without Servers, the ensemble knows them, and only the properties
	// for TLS count. Without either, there is no console.
	Cluster admin.Connection
	// TLS has the key for browsers on other machines; without it, they cannot log in. It also has the authorities
	// that the brokers' certificates are from.
	TLS *keystore.TLS
	// Name is on every page. Without it, pages have the beginning of the cluster's id.
	Name string
	// SchemaRegistry decodes records, and has the subjects. It may be nil.
	SchemaRegistry *schemaregistry.Client
	// Changes lets users change the cluster, as far as its ACLs allow that.
	Changes bool
	// Routes are further handlers, by the pattern of http.ServeMux.
	Routes map[string]http.Handler
	// Profiles serves /debug/pprof/ to those who may administer the server. It may be nil.
	Profiles http.Handler
	Logger   *slog.Logger
}

// EnsembleLogins says whom an ensemble lets in.
type EnsembleLogins struct {
	Required   bool              // it refuses clients without a login
	SuperUsers []string          // they may see the profiles
	Passwords  map[string]string // by user
}

// console has the pages about a cluster.
type console struct {
	name     string                 // of the cluster; "": the beginning of its id
	schemas  *schemaregistry.Client // nil: none
	access   *access
	changes  bool // whether pages can change the cluster
	ensemble *ensemble
	readers  chan struct{} // a place for each page that reads records
	exports  chan struct{} // and for each export
}

// Start serves the console of a cluster.
func Start(config Config) (*web.Server, error) {
	logger := cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	server := web.Config{Address: config.Address, Setting: web.Setting, TLS: config.TLS, Routes: config.Routes, Logger: logger}
	if config.Cluster.Servers != "" { // the console is a program of its own
		server.Setting = "--listen"
	} else if config.Ensemble.Servers == "" {
		return web.Start(server)
	}
	var trust *keystore.Endpoint
	if config.TLS != nil {
		// The console has no certificate of its own: with the broker's, it would be the broker.
		only := *config.TLS
		only.Keys.KeyPath, only.Keys.KeyPEM = "", ""
		var err error
		if trust, err = keystore.NewEndpoint(only, logger); err != nil {
			return nil, err
		}
	}
	server.Pages = func(mux *http.ServeMux, address *net.TCPAddr, secure bool) func() {
		c := &console{name: config.Name, schemas: config.SchemaRegistry, changes: config.Changes, ensemble: newEnsemble(&config)}
		c.readers, c.exports = make(chan struct{}, readersMax), make(chan struct{}, readersMax)
		c.access = newAccess(c, config.Cluster, trust, address, secure)
		c.access.ensembleLogins = config.Logins
		c.routes(mux)
		if config.Profiles != nil {
			mux.Handle("GET /debug/pprof/", c.access.forAdministrators(config.Profiles))
		}
		return c.close
	}
	return web.Start(server)
}

func (c *console) close() {
	c.access.close()
	c.ensemble.close()
}

// page is the data of the layout, and of the page in it.
type page struct {
	Title     string
	Cluster   string // its name
	ClusterID string
	Section   string // of the navigation that is open
	Live      bool   // the browser reads the page again every second
	Notice    string // what a change has done
	User      string // who is logged in; "": nobody
	MayLogIn  bool   // the cluster has users
	Changes   bool
	Schemas   bool      // there is a schema registry
	Headline  *headline // nil: not known
	Closed    plan.Role // "": the cluster is active
	Body      any
}

// request is a request for a page, by somebody who may see it.
type request struct {
	*http.Request
	*console
	*snapshot
	viewer *viewer
}

// pageKind says how to make a page.
type pageKind struct {
	template string
	show     func(ctx context.Context, r *request) (*page, error)
	needs    part   // without which the page fails
	renews   []part // besides those of the headline
}

// routes adds the pages to a mux.
func (c *console) routes(mux *http.ServeMux) {
	sizesAndRates := []part{healthPart, flowPart}
	for pattern, kind := range map[string]pageKind{
		"GET /{$}":                     {"overview", showOverview, clusterPart, []part{flowPart}},
		"GET /topics":                  {"topics", showTopics, clusterPart, sizesAndRates},
		"GET /topics/{topic}":          {"topic", showTopic, clusterPart, sizesAndRates},
		"GET /topics/{topic}/records":  {"records", showRecords, clusterPart, nil},
		"GET /topics/{topic}/delete":   {"delete", showDeletion, clusterPart, sizesAndRates},
		"GET /topics/{topic}/settings": {"setting", showSettingChange, clusterPart, nil},
		"GET /group/reset":             {"reset", showReset, brokersPart, nil},
		"GET /groups":                  {"groups", showGroups, groupsPart, []part{groupsPart, flowPart}},
		"GET /group":                   {"group", showGroup, brokersPart, []part{flowPart}},
		"GET /brokers":                 {"brokers", showBrokers, clusterPart, []part{healthPart}},
		"GET /brokers/{broker}":        {"broker", showBroker, clusterPart, []part{healthPart}},
		"GET /acls":                    {"acls", showACLs, brokersPart, nil},
		"GET /schemas":                 {"subjects", showSubjects, noPart, nil},
		"GET /schema":                  {"subject", showSubject, noPart, nil},
		"GET /standby":                 {"standby", showStandby, brokersPart, nil},
		"GET /elections":               {"elections", showElections, clusterPart, nil},
		"GET /znodes/{path...}":        {"znodes", showZnode, noPart, nil},
	} {
		mux.HandleFunc(pattern, c.serve(kind))
	}
	for path, name := range map[string]string{
		"/page.css": "page.css", "/page.js": "page.js", "/font.woff2": "font/atkinson-hyperlegible-next.woff2",
	} {
		mux.HandleFunc("GET "+path, fixed(name))
	}
	mux.HandleFunc("GET /topics/{topic}/export", c.export)
	c.changeRoutes(mux)
	c.access.routes(mux)
}

// serve returns the handler of a page.
func (c *console) serve(kind pageKind) http.HandlerFunc {
	shown := layoutOf(kind.template)
	return func(w http.ResponseWriter, r *http.Request) {
		viewer := c.access.viewer(w, r)
		if viewer == nil {
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
		defer cancel()
		s := viewer.current(ctx, kind.renews...)
		if kind.needs != noPart && s.errs[kind.needs] != nil {
			c.fail(w, r, viewer, s.errs[kind.needs])
			return
		}
		p, err := kind.show(ctx, &request{r, c, s, viewer})
		if err != nil {
			c.fail(w, r, viewer, err)
			return
		}
		p.Closed = closedRole(ctx, s, viewer, p.Section)
		p.Headline, p.Notice = s.headline(), notices[r.URL.Query().Get("done")]
		c.write(w, http.StatusOK, shown, viewer, p)
		// The long readings begin after the page, so that they do not delay it. A later page has their results.
		viewer.begin(ctx, healthPart, probePart)
		if s.errs[historyPart] == nil && s.history.written != 0 {
			viewer.begin(ctx, overviewPart) // for elections without a record
		}
	}
}

// fixed serves a file of the program. Browsers keep it, and ask whether it has changed.
func fixed(name string) http.HandlerFunc {
	data, err := files.ReadFile(name)
	if err != nil {
		panic(err) // it is embedded
	}
	tag := fmt.Sprintf(`"%x"`, sha256.Sum256(data))
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-cache")
		w.Header().Set("ETag", tag)
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(data))
	}
}

// write sends a page with its frame. viewer is nil for a reader who may see nothing.
func (c *console) write(w http.ResponseWriter, status int, shown layout, viewer *viewer, p *page) {
	p.Changes, p.Cluster, p.Schemas = c.changes, c.name, c.schemas != nil
	if viewer != nil {
		if running := viewer.get(context.Background()).brokers; running != nil { // the last answer holds while the brokers are down
			p.ClusterID = running.Metadata.Cluster
		}
		p.Cluster = cmp.Or(c.name, fmt.Sprintf("%.8s", p.ClusterID))
		p.User, p.MayLogIn = viewer.user, c.access.hasUsers.Load()
	}
	var body bytes.Buffer
	if err := shown().Execute(&body, p); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write(body.Bytes()) // fails only if the browser has disconnected
}

var failed = layoutOf("failed")

// fail answers with a page that says what went wrong.
func (c *console) fail(w http.ResponseWriter, r *http.Request, viewer *viewer, err error) {
	reads := r.Method != http.MethodPost
	if errors.Is(err, errLogin) {
		next := "/"
		if reads {
			next = r.URL.RequestURI()
		}
		http.Redirect(w, r, "/login?next="+url.QueryEscape(next), http.StatusSeeOther)
		return
	}
	found := pageErrorOf(err)
	p := &page{Title: "Not done", Body: found.text}
	if errors.Is(err, admin.ErrOutcomeUnknown) {
		p.Title = "Not confirmed"
	}
	if reads {
		p.Title, p.Live = "Not shown", found.status == http.StatusServiceUnavailable || found.status == http.StatusNotFound
	}
	c.write(w, found.status, failed, viewer, p)
}

// layout returns the template of a page in its frame. It parses it when it is first needed, not at each start.
type layout func() *template.Template

func layoutOf(name string) layout {
	return sync.OnceValue(func() *template.Template {
		return template.Must(template.New("frame.html").Funcs(functions).ParseFS(files, "pages/frame.html", "pages/"+name+".html"))
	})
}
