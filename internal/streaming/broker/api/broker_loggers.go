package api

import (
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/process/config"
	"understudy/internal/streaming/loggers"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// The resource BROKER_LOGGER of DescribeConfigs and IncrementalAlterConfigs has the levels of this
// broker's log (KIP-412). The checks are those of Kafka's RuntimeLoggerManager.

func (h *configHandlers) checkOwnLoggers(broker string) error {
	if id, err := strconv.Atoi(broker); err != nil || id != int(h.id) {
		return refusal.New(kerr.InvalidRequest, "Unexpected broker id, expected %d but received %s", h.id, clipped(broker))
	}
	return nil
}

func (h *configHandlers) describeLoggers(broker string) ([]config.Entry, error) {
	if err := h.checkOwnLoggers(broker); err != nil {
		return nil, err
	}
	var entries []config.Entry
	levels := h.loggers.All()
	for _, name := range slices.Sorted(maps.Keys(levels)) {
		entries = append(entries, config.Entry{Name: name, Value: new(levels[name]), Source: config.SourceBrokerLogger})
	}
	return entries, nil
}

// alterLoggers makes all of the changes or none.
func (h *configHandlers) alterLoggers(
	request *wire.Request, asked *kmsg.IncrementalAlterConfigsRequestResource, validateOnly bool,
) error {
	if err := h.checkOwnLoggers(asked.ResourceName); err != nil {
		return err
	}
	known, changes := h.loggers.All(), map[string]string{}
	for _, entry := range asked.Configs {
		deletes := entry.Op == kmsg.IncrementalAlterConfigOpDelete
		switch {
		case !deletes && entry.Op != kmsg.IncrementalAlterConfigOpSet:
			return refusal.New(kerr.InvalidRequest, "%v operation is not allowed for the BROKER_LOGGER resource", entry.Op)
		case known[entry.Name] == "":
			return refusal.New(kerr.InvalidConfig, "Logger %s does not exist!", clipped(entry.Name))
		case deletes && entry.Name == loggers.Root:
			return refusal.New(kerr.InvalidRequest, "Removing the log level of the root logger is not allowed")
		case deletes:
			changes[entry.Name] = ""
		case !loggers.IsLevel(*entry.Value):
			return refusal.New(kerr.InvalidConfig, "Cannot set the log level of %s to %s: "+
				"give TRACE, DEBUG, INFO, WARN, ERROR or FATAL", entry.Name, clipped(*entry.Value))
		default:
			changes[entry.Name] = *entry.Value
		}
	}
	if !validateOnly {
		h.loggers.Set(changes)
		h.audit(request, nil, "change log levels", "levels", changedSettings(asked.ResourceType, nil, changes))
	}
	return nil
}
