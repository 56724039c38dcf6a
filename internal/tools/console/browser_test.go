package console

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/longtest"
)

// browser is a headless Chromium, driven over pipes by the DevTools protocol.
type browser struct {
	t       *testing.T
	in      io.Writer
	out     *bufio.Reader
	session string
	last    int
}

func openBrowser(t *testing.T) *browser {
	t.Helper()
	program, err := exec.LookPath("chromium")
	if err != nil {
		t.Fatal("this test needs Chromium (apt-get install chromium): ", err)
	}
	commandsIn, commandsOut, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	answersIn, answersOut, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	// Not t.TempDir, which fails the test if a child of the browser still writes there at the end.
	profile, err := os.MkdirTemp("", "chromium")
	must(t, err)
	command := exec.Command(program, "--headless", "--disable-gpu", "--no-first-run", "--disable-background-networking", "--disable-component-update",
		"--disable-sync", "--remote-debugging-pipe", "--user-data-dir="+profile)
	if os.Geteuid() == 0 {
		command.Args = append(command.Args, "--no-sandbox")
	}
	command.ExtraFiles = []*os.File{commandsIn, answersOut} // 3 and 4
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	commandsIn.Close()
	answersOut.Close()
	b := &browser{t: t, in: commandsOut, out: bufio.NewReader(answersIn)}
	t.Cleanup(func() {
		commandsOut.Close() // which ends the browser
		_ = command.Wait()  // its exit status says nothing about the page
		answersIn.Close()
		os.RemoveAll(profile)
	})
	target := b.do("Target.createTarget", map[string]any{"url": "about:blank"})
	b.session = b.do("Target.attachToTarget", map[string]any{"targetId": target["targetId"], "flatten": true})["sessionId"].(string)
	return b
}

// do sends a command and returns its result. It skips events.
func (b *browser) do(method string, params map[string]any) map[string]any {
	b.t.Helper()
	b.last++
	message := map[string]any{"id": b.last, "method": method, "params": params}
	if params == nil {
		message["params"] = map[string]any{}
	}
	if b.session != "" && !strings.HasPrefix(method, "Browser.") {
		message["sessionId"] = b.session
	}
	data, err := json.Marshal(message)
	if err != nil {
		b.t.Fatal(err)
	}
	if _, err := b.in.Write(append(data, 0)); err != nil {
		b.t.Fatalf("%s: %v", method, err)
	}
	for {
		data, err := b.out.ReadBytes(0)
		if err != nil {
			b.t.Fatalf("%s: %v", method, err)
		}
		var answer struct {
			ID     int
			Result map[string]any
			Error  *struct{ Message string }
		}
		if err := json.Unmarshal(data[:len(data)-1], &answer); err != nil {
			b.t.Fatal(err)
		}
		if answer.ID != b.last {
			continue
		}
		if answer.Error != nil && method == "Runtime.evaluate" { // the page is being replaced; until asks again
			return map[string]any{"result": map[string]any{"value": answer.Error.Message}}
		}
		if answer.Error != nil {
			b.t.Fatalf("%s: %s", method, answer.Error.Message)
		}
		return answer.Result
	}
}

// eval returns the value of a JavaScript expression as text.
func (b *browser) eval(expression string) string {
	b.t.Helper()
	result := b.do("Runtime.evaluate", map[string]any{"expression": "String(" + expression + ")", "returnByValue": true})
	if exception := result["exceptionDetails"]; exception != nil {
		b.t.Fatalf("%s: %v", expression, exception)
	}
	return result["result"].(map[string]any)["value"].(string)
}

// until waits until a JavaScript condition is true.
func (b *browser) until(condition string) {
	b.t.Helper()
	for deadline := time.Now().Add(5 * time.Minute); b.eval(condition) != "true"; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			b.t.Fatalf("not true: %s; the page:\n%s", condition, b.eval("document.body.innerText"))
		}
	}
}

// faintest finds the text with the lowest contrast to its background. The result is "" if the
// contrast is high enough.
const faintest = `(() => {
	const parts = (color) => color.match(/[\d.]+/g).map(Number);
	const light = (color) => {
		const [r, g, b] = parts(color).map((v) => (v /= 255) <= 0.04045 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4);
		return 0.2126 * r + 0.7152 * g + 0.0722 * b;
	};
	let lowest = [21, ""];
	for (const e of document.body.querySelectorAll("*")) {
		if (![...e.childNodes].some((n) => n.nodeType === 3 && n.data.trim())) continue;
		let ground = e;
		while (ground !== document.documentElement && parts(getComputedStyle(ground).backgroundColor)[3] === 0) ground = ground.parentElement;
		const [a, b] = [light(getComputedStyle(e).color), light(getComputedStyle(ground).backgroundColor)].sort((a, b) => b - a);
		const contrast = (a + 0.05) / (b + 0.05);
		if (contrast < lowest[0]) lowest = [contrast, e.outerHTML.slice(0, 80)];
	}
	return lowest[0] >= 4.5 ? "" : lowest.join(" ");
})()`

// visit loads a page, and waits until it has a text.
func (b *browser) visit(url, text string) {
	b.t.Helper()
	b.eval("window.left = true")
	b.do("Page.navigate", map[string]any{"url": url})
	b.sees(text)
}

func (b *browser) sees(text string) {
	b.t.Helper()
	b.until(fmt.Sprintf(`!window.left && document.readyState === "complete" && document.body.innerText.includes(%q)`, text))
}

// press types a key, as a keyboard does.
func (b *browser) press(key, text string, code int) {
	b.t.Helper()
	b.do("Input.dispatchKeyEvent", map[string]any{"type": "keyDown", "key": key, "text": text, "windowsVirtualKeyCode": code})
}

// inspect checks the page on a telephone and on a wide screen, in both colours. With go test -artifacts, it also
// saves pictures.
func (b *browser) inspect(name string) {
	b.t.Helper()
	for _, width := range []int{360, 1600} {
		b.do("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": 1000, "deviceScaleFactor": 1, "mobile": width == 360})
		if b.eval(fmt.Sprint("document.documentElement.scrollWidth <= ", width)) != "true" {
			b.t.Errorf("%s is wider than %d pixels", name, width)
		}
		for _, scheme := range []string{"light", "dark"} {
			b.do("Emulation.setEmulatedMedia", map[string]any{"features": []map[string]any{
				{"name": "prefers-color-scheme", "value": scheme}, {"name": "prefers-reduced-motion", "value": "reduce"},
			}})
			if faint := b.eval(faintest); faint != "" {
				b.t.Errorf("%s, %s: too little contrast: %s", name, scheme, faint)
			}
			if flag.Lookup("test.artifacts").Value.String() == "true" {
				picture, err := base64.StdEncoding.DecodeString(b.do("Page.captureScreenshot", nil)["data"].(string))
				must(b.t, err, os.WriteFile(filepath.Join(b.t.ArtifactDir(), fmt.Sprintf("%s-%d-%s.png", name, width, scheme)), picture, 0o644))
			}
		}
	}
	if b.eval(`[...document.querySelectorAll("input:not([type=hidden]), select, textarea")].every((field) => field.labels.length)`) != "true" {
		b.t.Errorf("%s has a field without a label", name)
	}
}

// TestPageInABrowser kills a leader while the page is open.
func TestPageInABrowser(t *testing.T) {
	longtest.Require(t)
	s := newStage(t, 3, nil)
	s.topic("plays", slices.Repeat([][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}, 4)...)
	s.topic(strings.Repeat("long", 15), []int32{1, 2})
	s.write(&kgo.Record{Topic: "plays", Key: []byte("hamlet"), Value: []byte(`{"acts":5}`), Headers: []kgo.RecordHeader{{Key: "trace", Value: make([]byte, 20)}}})
	s.commit("critics", "plays", 0)
	server := s.console(Config{Changes: true})
	b := openBrowser(t)

	b.visit(server.URL()+"topics/plays/records?follow=1", "hamlet")
	b.eval(`document.querySelector(".records summary").click()`)
	s.write(&kgo.Record{Topic: "plays", Key: []byte("lear")})
	b.sees("lear")
	if b.eval(`document.querySelector("#r-0-0 details").open`) != "true" {
		t.Error("a new record has closed the one that was open")
	}
	b.inspect("records")

	b.visit(server.URL(), "All 14 partitions have a leader, and all replicas are in sync.")
	b.eval(`document.querySelector("#servers a").focus()`)
	must(t, s.KillBroker(1))
	b.sees("Nothing written with acks=all is lost; 14 partitions are under-replicated.")
	b.until(`/Broker 1 (died|was lost); brokers? \d( and \d)? took over/.test(document.getElementById("elections").innerText)`)
	b.until(`document.querySelector("#servers .off")?.innerText.includes("not running")`)
	if b.eval(`document.activeElement.tagName`) != "A" {
		t.Error("the update has taken the focus away")
	}
	b.inspect("overview")
	for name, path := range map[string]string{
		"topics": "topics", "topic": "topics/plays", "groups": "groups", "group": "group?id=critics", "brokers": "brokers",
		"broker": "brokers/2", "acls": "acls", "elections": "elections", "znodes": "znodes/brokers/ids/2",
	} {
		b.visit(server.URL()+path, "Broker 1 is down")
		b.eval(`document.querySelectorAll("details").forEach((form) => form.open = true)`)
		b.inspect(name)
	}

	b.visit(server.URL()+"topics", "plays")
	b.press("/", "/", 191)
	b.until(`document.activeElement.id === "q"`)
	must(t, server.Stop(t.Context()))
	b.sees("No news since ")
}

// TestSearchAndFormsInABrowser uses the pages as an operator does.
func TestSearchAndFormsInABrowser(t *testing.T) {
	longtest.Require(t)
	s := newStage(t, 1, map[string]string{"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": "User:ANONYMOUS"})
	_, err := s.admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:alice").Deny("User:bob").Topics("orders").
		Operations(kadm.OpRead, kadm.OpDescribeConfigs).ResourcePatternType(kadm.ACLPatternPrefixed))
	must(t, err)
	s.topic("orders", []int32{1})
	s.write(&kgo.Record{Topic: "orders", Value: []byte(avroRecord)})
	s.states("orders", 600_000) // more than two readings search
	s.commit("billing", "orders", 100)
	server := s.console(Config{Changes: true, Name: "staging", SchemaRegistry: registryOfOne(t)})
	b := openBrowser(t)
	submit := func(form string, fields map[string]string, then string) {
		t.Helper()
		for name, value := range fields {
			b.eval(fmt.Sprintf(`document.querySelector(%q).elements[%q].value = %q`, form, name, value))
		}
		b.eval(fmt.Sprintf(`(window.left = true, document.querySelector(%q).querySelector("button").click())`, form))
		b.sees(then)
	}

	b.visit(server.URL()+"topics/orders/records", "state-600000.")
	submit(".query", map[string]string{"text": "4711,"}, "Searched 600,001 of 600,001 records.")
	b.until(`document.getElementById("stop").hidden && document.getElementById("found").children.length === 1 && !document.getElementById("none")`)
	b.eval(`document.querySelector(".records summary").click()`)
	b.sees("Avro, schema 7")
	b.inspect("search")

	b.do("Fetch.enable", map[string]any{"patterns": []map[string]any{{"urlPattern": "*next=*"}}}) // which holds these requests
	b.visit(server.URL()+"topics/orders/records?text=absent", "No record has matched so far.")
	b.until(`!document.getElementById("stop").hidden`)
	b.inspect("searching")
	b.eval(`document.getElementById("stop").click()`)
	b.until(`document.getElementById("stop").hidden && document.getElementById("connection").hidden`)
	b.sees("Search further")
	b.do("Fetch.disable", nil)

	b.visit(server.URL()+"group?id=billing", "599,901 records behind")
	b.eval(`document.getElementById("reset").open = true`)
	submit("#reset form", map[string]string{"to": "offset", "at": "1,100"}, "will never read 1,000 records")
	b.inspect("reset")
	submit("form.confirm", nil, "598,901 records behind")

	for i := range 30 {
		s.commit(fmt.Sprint("abandoned-", i), "orders", 1100)
	}
	var first kadm.Offsets
	first.AddOffset("orders", 0, 2000, -1)
	_, err = s.admin.DeleteRecords(t.Context(), first)
	must(t, err)
	for name, page := range map[string][2]string{
		"unread": {"group?id=billing", "900 deleted unread"}, "findings": {"", "deleted up to 900 records"}, "acls": {"acls", "User:bob"},
		"setting": {"topics/orders/settings?setting=retention.ms&value=0", "may delete"}, "delete": {"topics/orders/delete", "This deletes"},
	} {
		b.visit(server.URL()+page[0], page[1])
		b.inspect(name)
	}
	b.visit(server.URL(), "+30 alike")
	if b.eval(`document.querySelector("#servers tbody").getBoundingClientRect().bottom < 700`) != "true" {
		t.Error("the findings push the brokers off the first screen")
	}

	b.do("Emulation.setDeviceMetricsOverride", map[string]any{"width": 360, "height": 800, "deviceScaleFactor": 1, "mobile": true})
	b.visit(server.URL()+"groups", "Empty") // innerText has only what is displayed
	b.visit(server.URL()+"brokers", " %")
	b.sees("staging")
}

func TestLoginInABrowser(t *testing.T) {
	longtest.Require(t)
	s, keys, _ := securedStage(t, 2)
	address := local(s.console(Config{Address: everywhere, TLS: keys}))
	b := openBrowser(t)
	b.do("Security.setIgnoreCertificateErrors", map[string]any{"ignore": true}) // the authority is the test's own
	b.visit("http://"+address+"/", "Password")
	b.inspect("login")
	b.eval(`document.querySelector("[name=user]").focus()`)
	b.do("Input.insertText", map[string]any{"text": "alice"})
	b.press("Tab", "", 9)
	b.do("Input.insertText", map[string]any{"text": "rabbit"})
	b.press("Enter", "\r", 13)
	b.sees("all replicas are in sync")

	must(t, s.KillBroker(2))
	b.sees("1 partition is under-replicated.")
	b.sees("is not known: the checks are incomplete") // she may not see what the brokers have truncated
	b.sees("plays-0")
	b.inspect("alice")
	if page := b.eval("document.body.innerHTML"); strings.Contains(page, "secret") {
		t.Errorf("alice sees too much: %s", page)
	}
	b.visit("https://"+address+"/elections?q=secrets", "No election matches.")
}
