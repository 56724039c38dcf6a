package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/streaming/balance"
)

// EndedLimits says what Limiter.End has done besides the removal of the commands' limits.
type EndedLimits struct {
	Moving  bool    // all stay, because partitions still move
	Stopped []int32 // those of brokers that are down stay, because the ensemble cannot be written
	Why     error
	Adopted []string // the topics from which it has removed the lists of other tools
	Kept    Rates    // of operators and other tools
}

// End removes the limits of all commands, unless a move still needs them. ended are the moves that the caller has waited
// for. If no command has set a limit, and adopts is not nil, it acts for the tool that has, as kafka-reassign-partitions
// --verify does: it removes the lists of the adopted topics, except *, and with the last list the rates.
func (l *Limiter) End(ctx context.Context, client *Client, to Connection, ended []balance.Move, adopts func(topic string) bool) (result EndedLimits, _ error) {
	state, err := ReadMetadata(ctx, client)
	if err != nil {
		return result, err
	}
	state.DropReplaced()
	var topics []string
	for _, topic := range state.Topics {
		topics = append(topics, topic.Name)
	}
	var now limits
	if now.lists, err = readLists(ctx, client, topics); err != nil {
		return result, err
	}
	var unread error // which does not keep the other limits
	if now.rates, unread = readRates(ctx, client, state.Brokers); now.hasOwn() {
		adopts = nil
	}
	if result.Moving, err = now.needed(ctx, client, adopts != nil); err != nil || result.Moving {
		return result, cmp.Or(err, l.PutBack(ctx, client))
	}
	var listed bool
	result.Adopted, listed, err = now.shortenLists(ctx, client, adopts)
	var others []string
	if len(result.Adopted) > 0 && !listed {
		others = []string{balance.LeaderRate, balance.FollowerRate}
	}
	if adopts != nil && slices.ContainsFunc(ended, func(move balance.Move) bool { return move.Directories != nil }) {
		others = append(others, directoryRate)
	}
	for id, settings := range now.rates {
		changes := l.undo(id, settings, others)
		err = cmp.Or(err, applySettings(ctx, client, id, changes))
		change(settings, changes)
	}
	result.Kept = now.rates
	result.Stopped, result.Why = l.endStopped(ctx, to, state.stoppedBrokers(ended), others)
	return result, cmp.Or(err, unread)
}

// limits are those that a cluster has.
type limits struct {
	lists map[string]map[string]string // by topic and key
	rates Rates
}

func (s *limits) hasOwn() bool {
	for _, settings := range slices.AppendSeq(slices.Collect(maps.Values(s.lists)), maps.Values(s.rates)) {
		for _, value := range settings {
			if slices.ContainsFunc(balance.Entries(value), isOwn) {
				return true
			}
		}
	}
	return false
}

// needed reports whether a move runs that a command may have limited, or any move.
func (s *limits) needed(ctx context.Context, client *Client, byAny bool) (bool, error) {
	moves, err := ListMoves(ctx, client)
	for p := range moves {
		lists, visible := s.lists[p.Topic]
		names := func(entry string) bool {
			return entry == balance.AllReplicas || strings.HasPrefix(entry, ownMark+strconv.Itoa(int(p.Partition))+":")
		}
		if byAny || !visible || slices.ContainsFunc(balance.Entries(lists[balance.FollowerReplicas]), names) {
			return true, nil
		}
	}
	storage, _ := ReadStorage(ctx, client, nil) // a broker that does not answer cannot keep the limits of the others
	return slices.ContainsFunc(slices.Collect(maps.Keys(storage.Replicas)), storage.Moves), err
}

// shortenLists returns the topics that it has adopted, and whether any list is left.
func (s *limits) shortenLists(ctx context.Context, client *Client, adopts func(string) bool) (adopted []string, listed bool, err error) {
	for _, topic := range slices.Sorted(maps.Keys(s.lists)) {
		changes := map[string]string{}
		for key, list := range s.lists[topic] {
			rest := slices.DeleteFunc(balance.Entries(list), isOwn)
			if adopts != nil && adopts(topic) && list != balance.AllReplicas {
				changes[key], adopted = "", slices.Compact(append(adopted, topic))
			} else if listed = listed || len(rest) > 0; len(rest) < len(balance.Entries(list)) {
				changes[key] = strings.Join(rest, ",")
			}
		}
		err = cmp.Or(err, changeSettings(ctx, client, Resource{"topic", topic}, changes))
	}
	return adopted, listed, err
}

// stoppedBrokers returns the brokers that are down, and have replicas or a part in some moves.
func (s *ClusterState) stoppedBrokers(moves []balance.Move) []int32 {
	_, ids := balance.Throttled(moves)
	for _, topic := range s.Topics {
		for _, p := range topic.Partitions {
			ids = append(ids, p.Replicas...)
		}
	}
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), s.Runs)
}

// endStopped returns the brokers that keep their limits, and why.
func (l *Limiter) endStopped(ctx context.Context, to Connection, stopped []int32, others []string) ([]int32, error) {
	ctx, cancel := context.WithTimeout(ctx, BrokerTimeout) // many users cannot reach the ensemble
	defer cancel()
	for i, id := range stopped {
		if err := alterStopped(ctx, to, id, func(settings map[string]string) { change(settings, l.undo(id, settings, others)) }); err != nil {
			return stopped[i:], err
		}
	}
	return nil, nil
}

// change makes changes to settings, and returns the keys that it has deleted: those with an empty value.
func change(settings, changes map[string]string) (deleted []string) {
	for key, value := range changes {
		if settings[key] = value; value == "" {
			delete(settings, key)
			deleted = append(deleted, key)
		}
	}
	return deleted
}

// changeSettings is change for a topic or a broker.
func changeSettings(ctx context.Context, client *Client, of Resource, changes map[string]string) error {
	if len(changes) == 0 {
		return nil
	}
	set := map[string]string{}
	deleted := change(set, changes)
	return AlterSettings(ctx, client, of, set, deleted)
}
