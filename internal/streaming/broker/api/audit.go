package api

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/process/config"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// audit logs who has changed what, in the pairs of slog. err is the result of the change. A refusal has changed nothing,
// and gets no line: any client could fill the log with those. A write without an answer may have taken effect.
func (n *node) audit(request *wire.Request, err error, action string, what ...any) {
	switch refusal.Code(err) {
	case 0:
	case kerr.RequestTimedOut.Code, kerr.UnknownServerError.Code:
		what = append(what, "unconfirmed", err)
	default:
		return
	}
	who := []any{"action", action, "user", request.Principal.String(), "client", request.Host, "clientId", clipped(request.ClientID)}
	n.auditLog.Info("audit", append(who, what...)...)
}

// clipped keeps a client's text from making a line of any length.
func clipped(text string) string {
	const bytesMax = 200
	if len(text) > bytesMax {
		return text[:bytesMax] + "…"
	}
	return text
}

// noteChanges returns an edit that also describes what its last call has changed.
func noteChanges(kind kmsg.ConfigResourceType, edit ConfigEdit, changes *string) ConfigEdit {
	return func(current map[string]string) (map[string]string, error) {
		before := maps.Clone(current)
		next, err := edit(current)
		*changes = changedSettings(kind, before, next)
		return next, err
	}
}

// changedSettings lists the differences between two sets of overrides, without secrets.
func changedSettings(kind kmsg.ConfigResourceType, before, after map[string]string) string {
	secret := map[string]bool{}
	if kind == kmsg.ConfigResourceTypeBroker {
		for _, entry := range config.DescribeBroker(config.BrokerLayers{Dynamic: after}) {
			secret[entry.Name] = entry.Sensitive
		}
	}
	var changes []string
	for _, key := range slices.Sorted(maps.Keys(after)) {
		switch old, had := before[key]; {
		case had && old == after[key]:
		case secret[key]:
			changes = append(changes, key+"=[hidden]")
		default:
			changes = append(changes, key+"="+clipped(after[key]))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(before)) {
		if _, kept := after[key]; !kept {
			changes = append(changes, "-"+key)
		}
	}
	return strings.Join(changes, " ")
}
