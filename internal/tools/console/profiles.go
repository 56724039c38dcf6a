package console

import (
	"cmp"
	"context"
	"crypto/subtle"
	"errors"
	"net/http"
	"slices"
	"sync"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
)

var (
	errNoAdministrator = &pageError{http.StatusForbidden, "Only users who may alter the cluster can see stacks and profiles. " + bySignal}
	errNoUsers         = &pageError{http.StatusForbidden, "Other machines can reach this address, and the cluster has no users. " +
		"For stacks and profiles, use a loopback address. " + bySignal}
	errNoSuperUser = &pageError{http.StatusForbidden, "No broker runs, or they are under a chroot. " +
		"For stacks and profiles, give the name and password of a superUser of the coordinators. " + bySignal}
	errInClear = &pageError{http.StatusForbidden, "Passwords are only accepted over TLS or on a loopback address."}
)

const bySignal = "On the server's machine, kill -QUIT prints the stacks."

// forAdministrators protects the profiles. Programs such as go tool pprof send a name and a password with each request.
func (a *access) forAdministrators(profiles http.Handler) http.HandlerFunc {
	// A profile can take minutes, and must not delay the server's stop.
	stopping, stop := context.WithCancel(context.Background())
	var registered sync.Once
	return func(w http.ResponseWriter, r *http.Request) {
		registered.Do(func() { r.Context().Value(http.ServerContextKey).(*http.Server).RegisterOnShutdown(stop) })
		switch err := a.checkAdministrator(r); {
		case errors.Is(err, errLogin), errors.Is(err, errPassword):
			w.Header().Set("WWW-Authenticate", `Basic realm="understudy"`)
			http.Error(w, pageErrorOf(err).text, http.StatusUnauthorized)
		case err != nil:
			w.Header().Set("X-Go-Pprof", "1") // the tool then prints the text
			refusal := pageErrorOf(err)
			text := refusal.text
			if refusal.status == http.StatusServiceUnavailable {
				text += " A coordinator also accepts a superUser of its ensemble. " + bySignal
			}
			http.Error(w, text, refusal.status)
		default:
			ctx, cancel := context.WithCancel(r.Context())
			defer cancel()
			defer context.AfterFunc(stopping, cancel)()
			profiles.ServeHTTP(w, r.WithContext(ctx))
		}
	}
}

// checkAdministrator accepts a super user of the ensemble, and users who may alter the cluster.
func (a *access) checkAdministrator(r *http.Request) error {
	v := a.own
	if user, password, given := r.BasicAuth(); given {
		if a.unsafe(r) {
			return errInClear
		}
		if a.ensembleLogins.isSuperUser(user, password) {
			return nil
		}
		var err error
		if v, err = a.check(r.Context(), user, password); errors.Is(err, errNoBroker) && a.ensembleLogins.Required {
			return errNoSuperUser
		} else if err != nil {
			return err
		}
		defer v.close()
	}
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	return a.checkRights(ctx, v)
}

func (l EnsembleLogins) isSuperUser(user, password string) bool {
	return password != "" && slices.Contains(l.SuperUsers, user) && subtle.ConstantTimeCompare([]byte(l.Passwords[user]), []byte(password)) == 1
}

// checkRights asks the brokers whether a user may alter the cluster. If none is registered, a sender on this machine needs
// an ensemble that everybody may administer.
func (a *access) checkRights(ctx context.Context, v *viewer) error {
	if v == a.own {
		switch _, _, err := a.withPassword(ctx); {
		case errors.Is(err, errNoBroker) && a.ensembleLogins.Required:
			return errNoSuperUser
		case a.public && errors.Is(err, errPrivate):
			return errNoUsers
		case a.public, errors.Is(err, errNoBroker) && a.hasUsers.Load():
			return cmp.Or[error](err, errLogin)
		case errors.Is(err, errNoBroker):
			return checkOpenRoot(ctx, v)
		}
	}
	s := v.get(ctx, rightsPart)
	switch {
	case s.errs[rightsPart] != nil || s.mayAlter:
		return s.errs[rightsPart]
	case v == a.own && a.hasUsers.Load():
		return errLogin
	}
	return errNoAdministrator
}

func checkOpenRoot(ctx context.Context, v *viewer) error {
	session, err := v.session(ctx)
	if err != nil {
		return err
	}
	root := session.Do(ctx, zkclient.GetACL("/"))
	open := func(entry jute.ACL) bool { return entry.ID == jute.OpenACL[0].ID && entry.Perms&jute.PermAdmin != 0 }
	if errors.Is(root.Err, jute.NoAuth) || root.Err == nil && !slices.ContainsFunc(root.ACL, open) {
		return errNoAdministrator
	}
	return root.Err
}
