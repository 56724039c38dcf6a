// Package consoletest reads the pages of a console in tests, like a browser without JavaScript.
package consoletest

import (
	"crypto/tls"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// Reader keeps cookies and follows redirects.
type Reader struct {
	URL    string      // of the console, without a slash at its end
	Header http.Header // of every request
	t      *testing.T
	client *http.Client
}

// Page is an answer of the console.
type Page struct {
	Status int
	Header http.Header
	HTML   string
	Text   string // without tags, and with single spaces
	t      *testing.T
}

// NewReader returns a reader of a console. encryption may be nil.
func NewReader(t *testing.T, address string, encryption *tls.Config) *Reader {
	jar, _ := cookiejar.New(nil) // it never fails
	client := &http.Client{Jar: jar, Transport: &http.Transport{TLSClientConfig: encryption, DisableKeepAlives: true}}
	return &Reader{strings.TrimSuffix(address, "/"), http.Header{}, t, client}
}

// Sees loads a page until it has all the texts, as a live page does.
func (r *Reader) Sees(path string, texts ...string) Page {
	r.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(25 * time.Millisecond) {
		page := r.send(http.MethodGet, path, nil)
		lacking := slices.IndexFunc(texts, func(text string) bool { return !strings.Contains(page.Text, text) })
		if lacking < 0 {
			return page
		}
		if time.Now().After(deadline) {
			r.t.Fatalf("%s lacks %q: %d %s", path, texts[lacking], page.Status, page.Text)
		}
	}
}

// Posts sends a form, given as pairs of name and value.
func (r *Reader) Posts(path string, fields ...string) Page {
	r.t.Helper()
	form := url.Values{}
	for pair := range slices.Chunk(fields, 2) {
		form.Set(pair[0], pair[1])
	}
	return r.send(http.MethodPost, path, form)
}

var tags = regexp.MustCompile(`<[^>]*>`)

func (r *Reader) send(method, path string, form url.Values) Page {
	r.t.Helper()
	request, err := http.NewRequestWithContext(r.t.Context(), method, r.URL+path, strings.NewReader(form.Encode()))
	if err != nil {
		r.t.Fatal(err)
	}
	request.Header = r.Header.Clone()
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := r.client.Do(request)
	if err != nil {
		r.t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		r.t.Fatal(err)
	}
	text := html.UnescapeString(strings.Join(strings.Fields(tags.ReplaceAllString(string(body), " ")), " "))
	return Page{response.StatusCode, response.Header, string(body), text, r.t}
}

// Is checks the status of the page, and that it has a text.
func (p Page) Is(status int, text string) Page {
	p.t.Helper()
	if p.Status != status || !strings.Contains(p.Text, text) {
		p.t.Fatalf("want %d and %q: %d %s", status, text, p.Status, p.Text)
	}
	return p
}

// Lacks checks that some texts are nowhere in the source of the page.
func (p Page) Lacks(texts ...string) Page {
	p.t.Helper()
	for _, text := range texts {
		if strings.Contains(p.HTML, text) {
			p.t.Errorf("the page has %q: %s", text, p.Text)
		}
	}
	return p
}
