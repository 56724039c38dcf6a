package streaming

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/registry"
	"understudy/sim/engine"
)

// changes sends an administrator's requests to brokers, and checks that the acknowledged ones take effect.
type changes struct {
	w *world
	// possible has the attempts whose value a subject may have: the last acknowledged one, those that overlap it, and later
	// ones.
	possible map[subject][]*changeAttempt
	settings int64 // values so far
}

// subject is something with a value. That of a right or a quota is 1 while it exists, and otherwise 0.
type subject struct {
	kind subjectKind
	name string // of the topic, the user or the client
}

type subjectKind string

func (s subject) String() string { return string(s.kind) + " " + s.name }

const (
	aSetting subjectKind = "setting of topic"
	aRight   subjectKind = "Deny for user"
	aQuota   subjectKind = "quota of client"
)

const (
	// settingKey has a new value after each change. Any key would do that does not affect a run.
	settingKey = "file.delete.delay.ms"
	guarded    = "guarded" // the resource of the rights; there is no such topic
	adminNode  = firstClient - 1
)

var rightsAndQuotas = []subject{{aRight, "alice"}, {aRight, "bob"}, {aQuota, "greedy"}, {aQuota, "eager"}, {aQuota, "busy"}}

// changeAttempt is a request that gives a subject a value.
type changeAttempt struct {
	value       int64
	at          *broker // nil: it is written without a broker
	incarnation int
	answered    bool
}

// over reports whether no broker works on the attempt any longer. Its write may still be on its way.
func (a *changeAttempt) over() bool {
	return a.answered || a.at != nil && a.at.incarnation != a.incarnation
}

func newChanges(w *world) *changes { return &changes{w: w, possible: map[subject][]*changeAttempt{}} }

// begin notes an attempt, and returns the function for its answer.
func (c *changes) begin(s subject, value int64, at *broker) (answer func(acknowledged bool)) {
	if c.possible[s] == nil {
		c.possible[s] = []*changeAttempt{{value: c.stored(s), answered: true}}
	}
	earlier := slices.DeleteFunc(slices.Clone(c.possible[s]), func(a *changeAttempt) bool { return !a.over() })
	a := &changeAttempt{value: value, at: at}
	if at != nil {
		a.incarnation = at.incarnation
	}
	c.possible[s] = append(c.possible[s], a)
	return func(acknowledged bool) {
		c.w.Trace("changed", "%v to %d: acknowledged %v", s, value, acknowledged)
		a.answered = true
		if !acknowledged {
			return
		}
		c.w.Counts["changes acknowledged"]++
		c.possible[s] = slices.DeleteFunc(c.possible[s], func(other *changeAttempt) bool { return slices.Contains(earlier, other) })
		if !c.storedIsPossible(s) {
			c.w.Fail("change-lost", "the change of %v to %d is acknowledged, and the ensemble has %d", s, value, c.stored(s))
		}
	}
}

// forget follows the restore of a backup.
func (c *changes) forget() { clear(c.possible) }

// nextSetting returns a value that is above the default and all earlier ones.
func (c *changes) nextSetting() int64 {
	c.settings++
	return commitlog.DefaultLogConfig().FileDeleteDelayMs + c.settings
}

// create writes a topic with a setting of its own.
func (c *changes) create(name string, assignment registry.TopicAssignment) error {
	value := c.nextSetting()
	created := registry.NewTopic{Name: name, Assignment: assignment, Config: map[string]string{settingKey: strconv.FormatInt(value, 10)}}
	answer := c.begin(subject{aSetting, name}, value, nil)
	err := c.w.ensemble.as(c.w.admin).CreateTopics(context.Background(), []registry.NewTopic{created})[0]
	answer(err == nil)
	return err
}

// topics returns those that exist and are not being deleted.
func (c *changes) topics() (names []string) {
	for _, p := range c.w.check.parts {
		if p.tp.Partition == 0 && !p.deleting {
			names = append(names, p.tp.Topic)
		}
	}
	return names
}

// configureAll changes the setting of all topics in the ensemble, as an old tool does.
func (c *changes) configureAll() {
	for _, name := range c.topics() {
		value := c.nextSetting()
		answer := c.begin(subject{aSetting, name}, value, nil)
		answer(nil == c.w.ensemble.as(c.w.admin).UpdateEntityConfig(context.Background(), "topics", name, func(config map[string]string) {
			config[settingKey] = strconv.FormatInt(value, 10)
		}))
	}
}

// administer changes one subject several times, each time through any broker, and soon after the last answer.
func (c *changes) administer(rng *rand.Rand) {
	topics := c.topics()
	subjects := append([]subject{{aSetting, topics[rng.IntN(len(topics))]}}, rightsAndQuotas...)
	c.disturb(rng)
	c.change(subjects[rng.IntN(len(subjects))], 2+2*rng.Int64N(2), 1, rng)
}

// disturb sometimes lets the members lag, except the controller's. Chance alone hardly ever hits a request.
func (c *changes) disturb(rng *rand.Rand) {
	if rng.IntN(2) == 0 || !c.mayDisturb() {
		return
	}
	for _, b := range c.w.brokers {
		if !b.controls() {
			c.w.ensemble.lag(b, engine.Between(rng, 0, time.Second))
		}
	}
}

// mayDisturb is false for the clusters of a standby, whose faults are their world's.
func (c *changes) mayDisturb() bool { return c.w.sites == nil && !c.w.Calm && !c.w.check.fragile() }

// change sends some requests. They add and remove a right or a quota in turn.
func (c *changes) change(s subject, requests, value int64, rng *rand.Rand) {
	b := c.w.brokers[rng.IntN(len(c.w.brokers))]
	if requests == 0 || !b.registered || c.w.Calm {
		return
	}
	if s.kind == aSetting {
		value = c.nextSetting()
	}
	if requests == 2 && rng.IntN(3) == 0 && c.mayDisturb() { // so that it arrives after the last one
		c.w.ensemble.delayWrite(b, engine.Between(rng, 500*time.Millisecond, 1500*time.Millisecond), true)
	}
	c.w.Trace("change", "%v to %d at broker %d", s, value, b.id)
	answer := c.begin(s, value, b)
	c.ask(b, s.request(value), func(response kmsg.Response) {
		answer(succeeded(response))
		c.w.After(engine.Between(rng, 0, 20*time.Millisecond), func() { c.change(s, requests-1, oneIf(value == 0), rng) })
	})
}

// ask calls done with a broker's response, or with nil if it closes the connection. A paused broker gets the request later.
func (c *changes) ask(b *broker, request kmsg.Request, done func(kmsg.Response)) {
	b.step(func() { b.serve(request, adminNode, func(response kmsg.Response, _ error) { done(response) }) })
}

func (s subject) request(value int64) kmsg.Request {
	principal := "User:" + s.name
	switch {
	case s.kind == aSetting:
		return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: s.name,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: settingKey, Value: new(strconv.FormatInt(value, 10))}},
		}}}
	case s.kind == aQuota:
		return &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: quota.ClientType, Name: &s.name}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: quota.ProducerByteRate, Value: 1024, Remove: value == 0}},
		}}}
	case value == 0:
		return &kmsg.DeleteACLsRequest{Version: 1, Filters: []kmsg.DeleteACLsRequestFilter{{
			ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
			Principal: &principal, Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
		}}}
	}
	return &kmsg.CreateACLsRequest{Version: 1, Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: guarded, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: principal, Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeDeny,
	}}}
}

func succeeded(response kmsg.Response) bool {
	switch response := response.(type) {
	case *kmsg.IncrementalAlterConfigsResponse:
		return response.Resources[0].ErrorCode == 0
	case *kmsg.AlterClientQuotasResponse:
		return response.Entries[0].ErrorCode == 0
	case *kmsg.CreateACLsResponse:
		return response.Results[0].ErrorCode == 0
	case *kmsg.DeleteACLsResponse:
		failed := func(matching kmsg.DeleteACLsResponseResultMatchingACL) bool { return matching.ErrorCode != 0 }
		return response.Results[0].ErrorCode == 0 && !slices.ContainsFunc(response.Results[0].MatchingACLs, failed)
	case *kmsg.DeleteTopicsResponse:
		return response.Topics[0].ErrorCode == 0
	}
	return false
}

// delete asks a broker that acts as the controller to delete a partition's topic. Where brokers pause, it may get the
// request only after an operator has replaced it.
func (c *changes) delete(p *partitionTruth, rng *rand.Rand) {
	controllers := c.w.controllersOf(p)
	b := controllers[rng.IntN(len(controllers))]
	if c.w.config.pauses && rng.IntN(4) == 0 && c.mayDisturb() {
		b.pause(engine.Between(rng, 0, pauseLimit))
		c.w.meddle()
	}
	c.w.Trace("delete", "topic %s at broker %d", p.tp.Topic, b.id)
	c.ask(b, &kmsg.DeleteTopicsRequest{Version: 1, TopicNames: []string{p.tp.Topic}, TimeoutMillis: 500}, func(response kmsg.Response) {
		if succeeded(response) && !p.deleting {
			c.w.Fail("change-lost", "broker %d acknowledges the deletion of topic %s, which is not marked", b.id, p.tp.Topic)
		}
	})
}

// stored returns the value that the ensemble has.
func (c *changes) stored(s subject) int64 {
	machine := c.w.ensemble.machine
	if s.kind == aSetting {
		data, _, _ := machine.GetData(registry.TopicConfigPath(s.name))
		config, _ := registry.DecodeConfig(s.name, data)
		value, _ := strconv.ParseInt(config[settingKey], 10, 64)
		return value
	}
	path, text := registry.ConfigPath(registry.Clients, s.name), quota.ProducerByteRate
	if s.kind == aRight {
		path, text = "/kafka-acl/Topic/"+guarded, s.name
	}
	data, _, _ := machine.GetData(path)
	return oneIf(bytes.Contains(data, []byte(text)))
}

func oneIf(condition bool) int64 {
	if condition {
		return 1
	}
	return 0
}

// storedIsPossible is true for the setting of a topic that is gone.
func (c *changes) storedIsPossible(s subject) bool {
	if s.kind == aSetting && !slices.Contains(c.topics(), s.name) {
		return true
	}
	value := c.stored(s)
	return slices.ContainsFunc(c.possible[s], func(a *changeAttempt) bool { return a.value == value })
}

// written follows a write that has succeeded.
func (c *changes) written(by *zkSession, op zkclient.Op) {
	if len(op.Ops) == 0 || by.id == c.w.admin {
		return
	}
	switch last := op.Ops[len(op.Ops)-1]; {
	case last.Flags == zkclient.Sequential: // a notification
		for _, s := range c.subjects() {
			if !c.storedIsPossible(s) {
				c.w.Fail("change-undone", "broker %d writes %d for %v after a later change was acknowledged", by.broker.id, c.stored(s), s)
			}
		}
	case last.Code == jute.OpCreate && strings.HasPrefix(last.Path, registry.PathDeleteTopics+"/") && by != c.w.check.controller:
		c.w.Fail("unfenced-write", "broker %d creates %s after broker %d has replaced it", by.broker.id, last.Path, c.w.check.controller.broker.id)
	}
}

func (c *changes) subjects() []subject {
	return slices.SortedFunc(maps.Keys(c.possible), func(a, b subject) int { return strings.Compare(a.String(), b.String()) })
}

// hosted follows a LeaderAndIsr. The first record of a log must already have the settings of its topic.
func (c *changes) hosted(b *broker) {
	for _, p := range c.w.check.parts {
		described, hosted := b.rep.Describe(p.tp)
		if !hosted || described.TopicID != p.id || p.deleting || c.possible[subject{aSetting, p.tp.Topic}] == nil {
			continue
		}
		if log := p.logOf(b); log != nil && log.Config().FileDeleteDelayMs == commitlog.DefaultLogConfig().FileDeleteDelayMs {
			c.w.Fail("default-settings", "broker %d hosts %v without the settings of its topic", b.id, p)
		}
	}
}

// final follows the faults, when the cluster has settled.
func (c *changes) final() {
	w := c.w
	w.Advance(w.Now()+20*time.Second, func() bool { return c.lacking() == "" })
	if lacking := c.lacking(); lacking != "" {
		w.Fail("change-unapplied", "20 s after the cluster has settled, %s", lacking)
	}
	c.countSyncs(w.brokers[w.Rand.IntN(len(w.brokers))])
}

// lacking says what a broker does not apply as the ensemble has it, or returns "".
func (c *changes) lacking() string {
	for _, b := range c.w.brokers {
		if !b.registered || b.paused {
			continue
		}
		if lacking := c.lackingAt(b); lacking != "" {
			return fmt.Sprintf("broker %d %s", b.id, lacking)
		}
	}
	return ""
}

func (c *changes) lackingAt(b *broker) string {
	image := b.meta.Image()
	for _, p := range c.w.check.parts {
		name, named := image.TopicName(p.id)
		_, found := image.Partition(p.tp)
		if p.gone && named || !p.deleting && (name != p.tp.Topic || !found) {
			return fmt.Sprintf("does not know whether %v exists", p)
		}
		if _, hosted := b.rep.Describe(p.tp); !hosted || p.deleting || p.logOf(b) == nil || b.offline(p.tp) {
			continue
		}
		if applied, stored := p.logOf(b).Config().FileDeleteDelayMs, c.stored(subject{aSetting, p.tp.Topic}); applied != stored {
			return fmt.Sprintf("has the setting %d for %v, not %d", applied, p, stored)
		}
	}
	for _, s := range rightsAndQuotas {
		_, exists := b.serving.Quotas().Produced.Meter("", s.name, b.clock())
		if s.kind == aRight {
			user := &access.Origin{Principal: access.Principal{Type: "User", Name: s.name}}
			exists = b.serving.Authorizer().Denies(user, access.Read, access.Topic(guarded))
		}
		if oneIf(exists) != c.stored(s) {
			return fmt.Sprintf("has %d for %v", oneIf(exists), s)
		}
	}
	return ""
}

// countSyncs has a broker describe a topic many times in one request. Its loops may send a few syncs meanwhile.
func (c *changes) countSyncs(b *broker) {
	const reads, syncsMax = 20, 5
	session := c.w.ensemble.sessions[b.session]
	if session == nil || !b.registered {
		return
	}
	resource := kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}
	before, answered := session.syncs, false
	c.ask(b, &kmsg.DescribeConfigsRequest{Resources: slices.Repeat([]kmsg.DescribeConfigsRequestResource{resource}, reads)}, func(kmsg.Response) { answered = true })
	c.w.Advance(c.w.Now()+time.Second, func() bool { return answered })
	if syncs := session.syncs - before; syncs > syncsMax {
		c.w.Fail("syncs-per-request", "broker %d has sent %d syncs during a request with %d reads", b.id, syncs, reads)
	}
}
