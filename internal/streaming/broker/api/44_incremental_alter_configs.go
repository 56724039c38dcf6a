package api

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/process/config"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// IncrementalAlterConfigs (key 44), versions 0 and 1: edits overrides by SET, DELETE, APPEND
// and SUBTRACT, the last two for lists only. It also sets the levels of the broker's log. Otherwise
// as AlterConfigs.

func (h *configHandlers) incrementalAlterConfigsAPI() api {
	return api{key: 44, max: 1, administer: h.handleIncrementalAlterConfigs}
}

func (h *configHandlers) handleIncrementalAlterConfigs(request *wire.Request, store Store) {
	body := request.Body.(*kmsg.IncrementalAlterConfigsRequest)
	response := respond[*kmsg.IncrementalAlterConfigsResponse](request)
	for i := range body.Resources {
		asked := &body.Resources[i]
		err := checkEdits(body, asked)
		if err == nil {
			err = h.may(request, access.AlterConfigs, configured(asked.ResourceType, asked.ResourceName))
		}
		switch {
		case err != nil:
		case asked.ResourceType == kmsg.ConfigResourceTypeBrokerLogger:
			err = h.alterLoggers(request, asked, body.ValidateOnly)
		default:
			err = h.alterResource(store, request, asked.ResourceType, asked.ResourceName, body.ValidateOnly,
				func(current map[string]string) (map[string]string, error) { return h.editConfig(asked, current) })
		}
		answer := kmsg.NewIncrementalAlterConfigsResponseResource()
		answer.ResourceType, answer.ResourceName = asked.ResourceType, asked.ResourceName
		answer.ErrorCode, answer.ErrorMessage = h.code(err), refusal.Message(err)
		response.Resources = append(response.Resources, answer)
	}
	request.Reply(response)
}

// checkEdits checks the part of the request about one resource, without its present configuration.
func checkEdits(body *kmsg.IncrementalAlterConfigsRequest, asked *kmsg.IncrementalAlterConfigsRequestResource) error {
	times := 0
	for i := range body.Resources {
		if body.Resources[i].ResourceType == asked.ResourceType && body.Resources[i].ResourceName == asked.ResourceName {
			times++
		}
	}
	if times > 1 {
		return refusal.New(kerr.InvalidRequest, "Each resource must appear at most once.")
	}
	if err := distinctKeys(len(asked.Configs), func(i int) string { return asked.Configs[i].Name }); err != nil {
		return err
	}
	var null []string
	for _, entry := range asked.Configs {
		if entry.Op != kmsg.IncrementalAlterConfigOpDelete && entry.Value == nil {
			null = append(null, entry.Name)
		}
	}
	if len(null) > 0 {
		return refusal.New(kerr.InvalidRequest, "Null value not supported for : %s", strings.Join(null, ", "))
	}
	return nil
}

// editConfig applies the operations on one resource to its overrides.
func (h *configHandlers) editConfig(asked *kmsg.IncrementalAlterConfigsRequestResource, current map[string]string) (map[string]string, error) {
	effective := config.DescribeBroker(h.layers())
	if asked.ResourceType == kmsg.ConfigResourceTypeTopic {
		effective = config.DescribeTopic(current, h.layers())
	}
	next := map[string]string{}
	maps.Copy(next, current)
	for _, entry := range asked.Configs {
		if err := editKey(next, effective, &entry); err != nil {
			return nil, err
		}
	}
	return next, nil
}

func editKey(next map[string]string, effective []config.Entry, entry *kmsg.IncrementalAlterConfigsRequestResourceConfig) error {
	switch entry.Op {
	case kmsg.IncrementalAlterConfigOpSet:
		next[entry.Name] = *entry.Value
		return nil
	case kmsg.IncrementalAlterConfigOpDelete:
		delete(next, entry.Name)
		return nil
	case kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract:
	default:
		return refusal.New(kerr.InvalidRequest, "Unknown operation %d on %s", entry.Op, entry.Name)
	}
	at := slices.IndexFunc(effective, func(e config.Entry) bool { return e.Name == entry.Name })
	if at < 0 || effective[at].Type != config.List {
		return refusal.New(kerr.InvalidConfig, "Config value %s is not allowed for config key: %s",
			strings.ToLower(entry.Op.String()), entry.Name)
	}
	words := []string{}
	if value, own := next[entry.Name]; own {
		words = splitList(value)
	} else if effective[at].Value != nil {
		words = splitList(*effective[at].Value)
	}
	for _, word := range splitList(*entry.Value) {
		present := slices.Index(words, word)
		switch {
		case entry.Op == kmsg.IncrementalAlterConfigOpAppend && present < 0:
			words = append(words, word)
		case entry.Op == kmsg.IncrementalAlterConfigOpSubtract && present >= 0:
			words = slices.Delete(words, present, present+1)
		}
	}
	next[entry.Name] = strings.Join(words, ",")
	return nil
}

func splitList(text string) []string {
	words := []string{}
	for _, word := range strings.Split(text, ",") {
		if word = strings.TrimSpace(word); word != "" {
			words = append(words, word)
		}
	}
	return words
}
