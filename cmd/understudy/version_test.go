package main

import "testing"

func TestVersionOf(t *testing.T) {
	const commit = "20261217090715-c4dde7054d19"
	for _, c := range []struct{ module, untagged, want string }{
		{"", "0.1.0-dev", "0.1.0-dev"},
		{"(devel)", "0.1.0", "0.1.0"},
		{"v0.0.0-" + commit, "0.1.0-dev", "0.1.0-dev." + commit},
		{"v0.0.0-" + commit, "0.1.0", "0.1.0"},
		{"v0.0.0-" + commit + "+dirty", "0.1.0", "0.1.0+dirty"},
		{"v0.1.1-0." + commit, "0.2.0-dev", "0.2.0-dev." + commit},
		{"v0.1.1-0." + commit, "0.2.0", "0.2.0"},
		{"v0.1.0", "0.1.0-dev", "0.1.0"},
		{"v0.1.0+dirty", "0.1.0", "0.1.0+dirty"},
	} {
		if got := versionOf(c.module, c.untagged); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
