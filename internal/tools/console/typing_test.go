package console

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/longtest"
)

// partsGoAway puts a part before each one around the field. The next refresh removes them, as it does with the table of a
// broker that has not answered.
const partsGoAway = `(() => {
	for (let part = field.form.parentElement; part.parentElement.closest("main"); part = part.parentElement) part.before(document.createElement(part.nodeName));
})()`

// TestTypingAcrossRefreshes types into every field of every page that refreshes itself, with a refresh after each key.
func TestTypingAcrossRefreshes(t *testing.T) {
	longtest.Require(t)
	s := newStage(t, 1, nil)
	s.topic("orders", []int32{1})
	s.commit("billing", "orders", 0)
	server, b := s.console(Config{Changes: true}), openBrowser(t)
	typed := 0
	for path, text := range map[string]string{
		"topics": "orders", "topics/orders": "Delete the topic", "topics/orders/records?follow=1": "Stop following", "topics/orders/delete": "Write its name",
		"groups": "billing", "group?id=billing": "Reset offsets", "brokers/1": "Broker 1", "elections": "Elections", "znodes/": "brokers",
	} {
		b.visit(server.URL()+path, text)
		b.eval(`document.querySelectorAll("details").forEach((form) => form.open = true)`)
		b.eval(`window.fields = [...document.querySelectorAll("input:not([type=hidden]), textarea")].filter((f) => f.checkVisibility())`)
		for ; b.eval(`Boolean(window.field = fields.pop())`) == "true"; typed++ {
			b.eval(`(field.value = "", field.focus())`)
			for _, key := range "12" {
				b.press(string(key), string(key), int(key))
				s.write(&kgo.Record{Topic: "orders"}) // so that the page changes
				b.eval(partsGoAway)
				b.eval(`(window.refreshed = false, update().then((failure) => window.refreshed = !failure))`)
				b.until(`refreshed`)
			}
			if b.eval(`document.activeElement === field && field.value === "12"`) != "true" {
				t.Errorf("%s: the field %s has lost its text or the focus", path, b.eval("field.name"))
			}
		}
	}
	if typed < 15 {
		t.Errorf("only %d fields were found", typed)
	}

	s.write(&kgo.Record{Topic: "orders", Value: []byte("needle")})
	b.visit(server.URL()+"topics/orders/records", "needle")
	b.eval(`document.querySelector("[name=text]").value = "needle"`)
	b.eval(`navigation.onnavigate = (e) => { e.preventDefault(); fetch(e.destination.url).then((r) => r.text()).then((text) => window.file = text) }`)
	b.eval(`document.querySelector("#export button").click()`)
	b.until(`Boolean(window.file)`)
	if b.eval(`JSON.parse(file).value`) != "needle" {
		t.Error("the export ignores the typed filter:", b.eval("file"))
	}
}
