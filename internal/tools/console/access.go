package console

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/security/keystore"
	kafka "understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
)

// access decides who sees the console. On a loopback address, everybody who reaches it. Elsewhere, the users of the
// cluster, after a login.
type access struct {
	console *console
	cluster admin.Connection   // how to reach the brokers; without Servers, the ensemble knows them
	public  bool               // other machines can reach the address
	secure  bool               // the port also speaks TLS
	cookie  string             // its name
	trust   *keystore.Endpoint // connects to brokers with TLS that the ensemble knows; nil: there is none
	own     *viewer            // for everybody who has not logged in

	ensembleLogins EnsembleLogins

	logins chan struct{} // at most so many at the same time

	sessions sessions
	// hasUsers is whether the brokers had a listener for logins when some last ran.
	hasUsers   atomic.Bool
	sawBrokers atomic.Bool
}

func newAccess(c *console, cluster admin.Connection, trust *keystore.Endpoint, address *net.TCPAddr, secure bool) *access {
	a := &access{console: c, cluster: cluster, trust: trust, public: !address.IP.IsLoopback(), secure: secure}
	a.cookie, a.logins = "understudy-"+strconv.Itoa(address.Port), make(chan struct{}, loginsMax)
	a.own = newViewer("", c.ensemble, a.anonymous)
	a.sessions.open = map[string]*session{}
	a.hasUsers.Store(strings.HasPrefix(strings.ToUpper(cluster.Properties["security.protocol"]), "SASL_"))
	return a
}

var (
	errLogin    = &pageError{http.StatusUnauthorized, "Log in to see this."}
	errNoBroker = &pageError{http.StatusServiceUnavailable, "No broker runs. Start one."}
)

// errPrivate means that a page needs a user, and the cluster has none.
var errPrivate = &pageError{http.StatusForbidden, "Other machines can reach this address, and the cluster has no users " +
	"who could log in, so the console shows only partitions and elections here. To see everything, " +
	"use a loopback address: understudy console, or ssh -L 9091:127.0.0.1:9091 to the broker."}

var errClosedEnsemble = &pageError{http.StatusForbidden, "The coordinators require a login, and know no broker that could check yours: " +
	"none runs, they are under a chroot, or they have no users. Use the console of a broker, or understudy console."}

// anonymous returns how those who have not logged in reach the brokers.
func (a *access) anonymous(ctx context.Context) (admin.Connection, []kgo.Opt, error) {
	if a.public {
		return admin.Connection{}, nil, errPrivate
	}
	if a.cluster.Servers != "" {
		return a.cluster, nil, nil
	}
	return a.listeners(ctx, "PLAINTEXT", "SSL")
}

// withPassword returns how users reach the brokers, without their login.
func (a *access) withPassword(ctx context.Context) (admin.Connection, []kgo.Opt, error) {
	if a.cluster.Servers == "" {
		return a.listeners(ctx, "SASL_SSL", "SASL_PLAINTEXT")
	}
	protocol, found := strings.CutPrefix(strings.ToUpper(a.cluster.Properties["security.protocol"]), "SASL_")
	if !found {
		return admin.Connection{}, nil, errPrivate
	}
	to := a.cluster
	to.Properties = maps.Clone(to.Properties)
	maps.DeleteFunc(to.Properties, func(name, _ string) bool {
		return strings.HasPrefix(name, "sasl.") || strings.HasPrefix(name, "ssl.key") // they are of the profile's user
	})
	to.Properties["security.protocol"] = protocol
	return to, nil, nil
}

// listeners finds the brokers' listeners with the first of the protocols that they have.
func (a *access) listeners(ctx context.Context, protocols ...string) (admin.Connection, []kgo.Opt, error) {
	s := a.own.get(ctx, registeredPart)
	brokers, err := s.registered, s.errs[registeredPart]
	if len(brokers) == 0 { // otherwise the last ones that the ensemble named may still run
		return admin.Connection{}, nil, cmp.Or[error](err, errNoBroker)
	}
	a.hasUsers.Store(slices.ContainsFunc(brokers, takesLogins))
	a.sawBrokers.Store(true)
	for _, protocol := range protocols {
		var addresses []string
		for _, broker := range brokers {
			for _, endpoint := range broker.Endpoints {
				if endpoint.Protocol == protocol {
					addresses = append(addresses, endpoint.Address())
					break
				}
			}
		}
		if len(addresses) > 0 {
			to := admin.Connection{Servers: strings.Join(addresses, ",")}
			if strings.HasSuffix(protocol, "SSL") && a.trust != nil {
				return to, []kgo.Opt{kgo.Dialer(a.trust.Dial)}, nil
			}
			return to, nil, nil
		}
	}
	if protocols[0] == "PLAINTEXT" {
		return admin.Connection{}, nil, errLogin
	}
	return admin.Connection{}, nil, errPrivate
}

// viewer returns who asks for a page. If somebody has to log in first, it answers and returns nil.
func (a *access) viewer(w http.ResponseWriter, r *http.Request) *viewer {
	if cookie, err := r.Cookie(a.cookie); err == nil {
		if viewer := a.sessions.find(cookie.Value); viewer != nil {
			return viewer
		}
	}
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	if a.ensembleLogins.Required { // every page has parts from the ensemble
		if err := a.checkRights(ctx, a.own); err != nil {
			if !errors.Is(err, errLogin) && pageErrorOf(err).status == http.StatusForbidden {
				err = errClosedEnsemble
			}
			a.console.fail(w, r, nil, err)
			return nil
		}
	}
	if !a.public {
		return a.own
	}
	_, _, err := a.withPassword(ctx)
	switch {
	case a.hasUsers.Load():
		err = errLogin
	case errors.Is(err, errPrivate), errors.Is(err, errNoBroker) && a.nothingToHide(ctx):
		return a.own // which the brokers do not answer
	}
	a.console.fail(w, r, nil, cmp.Or[error](err, errLogin))
	return nil
}

// nothingToHide decides while no broker runs. Topics stay hidden unless brokers have shown that there are no users.
func (a *access) nothingToHide(ctx context.Context) bool {
	if a.sawBrokers.Load() {
		return true
	}
	s := a.own.get(ctx, overviewPart)
	return s.errs[overviewPart] == nil && len(s.overview.States) == 0
}

func takesLogins(broker kafka.Broker) bool {
	return slices.ContainsFunc(broker.Endpoints, func(e kafka.Endpoint) bool { return strings.HasPrefix(e.Protocol, "SASL_") })
}

func (a *access) close() {
	a.sessions.close()
	a.own.close()
}
