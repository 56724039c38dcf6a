package console

import (
	"context"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"understudy/internal/tools/admin"
)

const (
	loginsMax     = 4
	loginBytesMax = 16 << 10
)

// loginPage asks for a name and a password.
type loginPage struct {
	User, Next, Failure string
	Impossible          string // why nobody can log in here
}

var loginTemplate = layoutOf("login")

func (a *access) routes(mux *http.ServeMux) {
	mux.HandleFunc("GET /login", func(w http.ResponseWriter, r *http.Request) {
		if a.public && a.secure && r.TLS == nil {
			http.Redirect(w, r, "https://"+r.Host+r.URL.RequestURI(), http.StatusTemporaryRedirect)
			return
		}
		a.ask(w, r, http.StatusOK, loginPage{Next: r.URL.Query().Get("next")})
	})
	mux.HandleFunc("POST /login", a.logIn)
	mux.HandleFunc("POST /logout", func(w http.ResponseWriter, r *http.Request) {
		if cookie, err := r.Cookie(a.cookie); err == nil {
			a.sessions.end(cookie.Value)
		}
		http.SetCookie(w, &http.Cookie{Name: a.cookie, Path: "/", MaxAge: -1})
		http.Redirect(w, r, "/", http.StatusSeeOther)
	})
}

func (a *access) ask(w http.ResponseWriter, r *http.Request, status int, p loginPage) {
	if a.unsafe(r) {
		p.Impossible = "Passwords are only accepted over TLS or on a loopback address. " +
			"Set ssl.keystore.location in server.properties, or use ssh -L 9091:127.0.0.1:9091."
	}
	a.console.write(w, status, loginTemplate, nil, &page{Title: "Log in", Body: p})
}

// unsafe reports whether others could read the password on its way.
func (a *access) unsafe(r *http.Request) bool { return a.public && r.TLS == nil }

func (a *access) logIn(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, loginBytesMax)
	p := loginPage{User: r.PostFormValue("user"), Next: r.PostFormValue("next")}
	if a.unsafe(r) {
		a.ask(w, r, http.StatusForbidden, p)
		return
	}
	viewer, err := a.check(r.Context(), p.User, r.PostFormValue("password"))
	if err != nil {
		p.Failure = pageErrorOf(err).text
		a.ask(w, r, http.StatusUnauthorized, p)
		return
	}
	// Lax lets a link from a chat open its page. Other sites cannot change anything: package web refuses that.
	http.SetCookie(w, &http.Cookie{Name: a.cookie, Value: a.sessions.begin(viewer), Path: "/",
		HttpOnly: true, Secure: r.TLS != nil, SameSite: http.SameSiteLaxMode})
	// Anything else would lead to another site.
	if !strings.HasPrefix(p.Next, "/") || strings.HasPrefix(p.Next, "//") || strings.ContainsAny(p.Next, "\\\r\n\t") {
		p.Next = "/"
	}
	http.Redirect(w, r, p.Next, http.StatusSeeOther)
}

var errPassword = badRequest("The cluster does not accept this name and password.")

// check logs in to the cluster, by the first mechanism with which that works.
func (a *access) check(ctx context.Context, user, password string) (*viewer, error) {
	if user == "" || password == "" {
		return nil, badRequest("Write a name and a password.")
	}
	select {
	case a.logins <- struct{}{}:
		defer func() { <-a.logins }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if _, _, err := a.withPassword(ctx); err != nil {
		return nil, err
	}
	secret := scram.Auth{User: user, Pass: password}
	inClear := plain.Auth{User: user, Pass: password}
	for _, mechanism := range []sasl.Mechanism{secret.AsSha512Mechanism(), secret.AsSha256Mechanism(), inClear.AsMechanism()} {
		viewer := newViewer(user, a.console.ensemble, func(ctx context.Context) (admin.Connection, []kgo.Opt, error) {
			to, options, err := a.withPassword(ctx)
			return to, append(options, kgo.SASL(mechanism)), err
		})
		_, err := viewer.quick.client(ctx, nil)
		if err == nil {
			return viewer, nil
		}
		viewer.close()
		if !admin.IsAny(err, kerr.SaslAuthenticationFailed, kerr.UnsupportedSaslMechanism) {
			return nil, err
		}
	}
	return nil, errPassword
}
