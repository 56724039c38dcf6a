package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/balance"
)

// Our commands limit moves with Kafka's settings, which operators and other tools use, too. A later command has to
// remove what an interrupted one has left, and Kafka's protocol has no place for a note. So the commands write their
// rates, and their entries in lists of replicas, with a leading zero. To brokers, that is the same number.
const ownMark = "0"

func isOwn(value string) bool {
	return len(value) > 1 && strings.HasPrefix(value, ownMark) && value[1] != ':'
}

// rates are the settings of a broker that limit moves, and ReplicaLists those of a topic.
var (
	rates        = []string{balance.LeaderRate, balance.FollowerRate, directoryRate}
	ReplicaLists = []string{balance.LeaderReplicas, balance.FollowerReplicas}
)

// Rates has limits by broker and key.
type Rates map[int32]map[string]string

func (r *Rates) add(broker int32, key, value string) {
	if *r == nil {
		*r = Rates{}
	}
	if (*r)[broker] == nil {
		(*r)[broker] = map[string]string{}
	}
	(*r)[broker][key] = value
}

// String lists the limits, and is empty if there are none.
func (r Rates) String() string {
	brokers := map[string][]int32{} // by their settings
	for _, id := range slices.Sorted(maps.Keys(r)) {
		var settings []string
		for _, key := range slices.Sorted(maps.Keys(r[id])) {
			settings = append(settings, key+"="+r[id][key])
		}
		if text := strings.Join(settings, " "); text != "" {
			brokers[text] = append(brokers[text], id)
		}
	}
	var parts []string
	for _, text := range slices.Sorted(maps.Keys(brokers)) {
		parts = append(parts, BrokerList(brokers[text])+" ("+text+")")
	}
	return strings.Join(parts, ", ")
}

// written returns the text that a setting has in one of its sources, or "". Only synonyms are sure to have it unchanged.
func written(setting kadm.Config, source kmsg.ConfigSource) string {
	for _, synonym := range setting.Synonyms {
		if synonym.Source == source && synonym.Value != nil {
			return *synonym.Value
		}
	}
	if setting.Source == source {
		return setting.MaybeValue()
	}
	return ""
}

// readLists returns the lists of replicas by topic and key, as far as the user may see them.
func readLists(ctx context.Context, client *Client, topics []string) (map[string]map[string]string, error) {
	settings, err := TopicSettings(ctx, client, topics, ReplicaLists...)
	lists := map[string]map[string]string{}
	for topic, described := range settings {
		lists[topic] = map[string]string{}
		for _, list := range described.Configs {
			if list.Source == kmsg.ConfigSourceDynamicTopicConfig && list.Value != nil {
				lists[topic][list.Name] = *list.Value
			}
		}
	}
	return lists, err
}

// Limiter sets and removes the limits of one command. Of its rate and an operator's, the lower one applies.
type Limiter struct {
	Rate     int64 // bytes per second; 0: it sets no limit
	Lower    Rates // an operator's, which it has left in force
	Replaced Rates // an operator's higher ones, which it has to put back
}

// Limit limits some moves, between brokers and between log directories.
func (l *Limiter) Limit(ctx context.Context, client *Client, moves []balance.Move) error {
	if l.Rate == 0 {
		return nil
	}
	topics, brokers := balance.Throttled(slices.DeleteFunc(slices.Clone(moves), func(move balance.Move) bool { return len(move.Added()) == 0 }))
	if err := extendLists(ctx, client, topics); err != nil {
		return err
	}
	keys := map[int32][]string{}
	for _, id := range brokers {
		keys[id] = []string{balance.LeaderRate, balance.FollowerRate}
	}
	for _, move := range moves {
		for _, id := range move.Relocating() {
			keys[id] = slices.Compact(append(keys[id], directoryRate))
		}
	}
	state, err := ReadTopicMetadata(ctx, client)
	if err != nil {
		return err
	}
	state.DropReplaced()
	for _, id := range state.Brokers { // only the broker itself can change its settings
		if len(keys[id]) > 0 && err == nil {
			err = l.setRates(ctx, client, id, keys[id])
		}
	}
	return err
}

func extendLists(ctx context.Context, client *Client, wanted map[string]map[string]string) error {
	present, err := readLists(ctx, client, slices.Collect(maps.Keys(wanted)))
	for topic, lists := range wanted {
		for key, list := range lists {
			lists[key] = balance.ListWith(present[topic][key], ownMark+strings.Join(balance.Entries(list), ","+ownMark))
		}
		if err == nil && !maps.Equal(lists, present[topic]) {
			err = AlterSettings(ctx, client, Resource{"topic", topic}, lists, nil)
		}
	}
	return err
}

func (l *Limiter) setRates(ctx context.Context, client *Client, id int32, keys []string) error {
	settings, unanswered, err := brokerSettings(ctx, client, []int32{id})
	if err = cmp.Or(err, unanswered[id]); err != nil {
		return err
	}
	changes := map[string]string{}
	for _, key := range keys {
		present := written(settings[id][key], kmsg.ConfigSourceDynamicBrokerConfig)
		operators, want := present, ownMark+strconv.FormatInt(l.Rate, 10)
		if isOwn(present) {
			operators = l.Replaced[id][key]
		}
		if applies := cmp.Or(operators, written(settings[id][key], kmsg.ConfigSourceDynamicDefaultBrokerConfig)); balance.AtMost(applies, l.Rate) {
			l.Lower.add(id, key, applies)
			want = operators
		} else if operators != "" {
			l.Replaced.add(id, key, operators)
		}
		if want != present {
			changes[key] = want
		}
	}
	return applySettings(ctx, client, id, changes)
}

// Lift removes the rates that commands have set on some brokers.
func (l *Limiter) Lift(ctx context.Context, client *Client, brokers []int32) error {
	present, err := readRates(ctx, client, brokers)
	for id, own := range present { // an error does not keep the other limits
		err = cmp.Or(err, applySettings(ctx, client, id, l.undo(id, own, nil)))
	}
	return err
}

// PutBack returns the replaced rates to their brokers, while moves still run: no other command knows them.
func (l *Limiter) PutBack(ctx context.Context, client *Client) error {
	present, err := readRates(ctx, client, slices.Collect(maps.Keys(l.Replaced)))
	for id, own := range present {
		maps.DeleteFunc(own, func(key, _ string) bool { return l.Replaced[id][key] == "" })
		err = cmp.Or(err, applySettings(ctx, client, id, l.undo(id, own, nil)))
	}
	return err
}

// undo returns the changes that remove the commands' rates from a broker's settings, and also some others.
func (l *Limiter) undo(id int32, settings map[string]string, others []string) map[string]string {
	changes := map[string]string{}
	for _, key := range rates {
		if isOwn(settings[key]) || settings[key] != "" && slices.Contains(others, key) {
			changes[key] = l.Replaced[id][key]
		}
	}
	return changes
}

// readRates returns the limits that are set for single brokers. With an error, some brokers are missing.
func readRates(ctx context.Context, client *Client, brokers []int32) (found Rates, _ error) {
	settings, unanswered, err := brokerSettings(ctx, client, brokers)
	for _, id := range brokers {
		err = cmp.Or(err, unanswered[id])
		for _, key := range rates {
			if value := written(settings[id][key], kmsg.ConfigSourceDynamicBrokerConfig); value != "" {
				found.add(id, key, value)
			}
		}
	}
	return found, err
}
