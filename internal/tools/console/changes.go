package console

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"
)

// formMax limits the forms that browsers send. The largest has a record.
const formMax = 2 << 20

// notices are what a page says after a change. Addresses only have their names, so that a link cannot make the
// console say something else.
var notices = map[string]string{
	"created": "The topic is created.", "deleted": "The topic is deleted.", "set": "The setting is changed.", "produced": "The record is stored.",
	"reset": "The offsets are reset.", "elected": "The preferred replicas lead, where they are in sync.",
	"deleting": "The topic is gone for clients, but its deletion waits for a broker that is down or has not confirmed it. " + admin.DeletionRemedy,
}

// changeRoutes adds the routes that change the cluster. Without Config.Changes they refuse.
func (c *console) changeRoutes(mux *http.ServeMux) {
	for pattern, change := range map[string]func(ctx context.Context, r *request, client *admin.Client) (next string, err error){
		"POST /topics":                  createTopic,
		"POST /topics/{topic}/delete":   deleteTopic,
		"POST /topics/{topic}/settings": alterTopic,
		"POST /topics/{topic}/records":  produce,
		"POST /topics/{topic}/elect":    electLeaders,
		"POST /group":                   resetOffsets,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			viewer := c.access.viewer(w, r)
			if viewer == nil {
				return
			}
			if !c.changes {
				c.fail(w, r, viewer, &pageError{http.StatusForbidden, "This console only shows. To change things, start it with understudy console --changes."})
				return
			}
			r.Body = http.MaxBytesReader(w, r.Body, formMax)
			if err := r.ParseForm(); err != nil {
				c.fail(w, r, viewer, badRequest("The form cannot be read: %v.", err))
				return
			}
			ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
			defer cancel()
			client, err := viewer.client(ctx)
			next := ""
			if err == nil {
				next, err = change(ctx, &request{r, c, viewer.current(ctx), viewer}, client)
			}
			if err != nil {
				c.fail(w, r, viewer, err)
				return
			}
			viewer.expire(clusterPart, groupsPart)
			http.Redirect(w, r, next, http.StatusSeeOther)
		})
	}
}

func topicURL(name string) string { return "/topics/" + url.PathEscape(name) }

// number reads a positive number from a form. An empty field is 0.
func (r *request) number(field string, bits int) (int64, error) {
	text := strings.TrimSpace(r.PostFormValue(field))
	if text == "" {
		return 0, nil
	}
	value, err := strconv.ParseInt(text, 10, bits)
	if err != nil || value < 1 {
		return 0, badRequest("%s: %q is no number that fits.", field, text)
	}
	return value, nil
}

func createTopic(ctx context.Context, r *request, client *admin.Client) (string, error) {
	partitions, err := r.number("partitions", 32)
	if err != nil {
		return "", err
	}
	factor, err := r.number("replicas", 16)
	if err != nil {
		return "", err
	}
	name := strings.TrimSpace(r.PostFormValue("name"))
	err = admin.CreateTopic(ctx, client, admin.TopicSpec{Name: name, Partitions: int32(partitions), Factor: int16(factor)})
	if err == nil {
		r.awaitTopic(ctx, name, true)
	}
	return topicURL(name) + "?done=created", err
}

// awaitTopic gives the brokers a moment to learn that a topic exists or not, so that the next page agrees. The client
// asks one broker after the other.
func (r *request) awaitTopic(ctx context.Context, name string, exists bool) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	for agreed := 0; ; agreed++ {
		state, err := r.viewer.topics(ctx, name)
		if err != nil || agreed > len(state.Brokers) {
			return
		}
		if (state.Topic(name) != nil) != exists {
			agreed = -1
			time.Sleep(retryBackoff) // Kafka's protocol has no event for it
		}
	}
}

// checkTopicID returns an error if the form is from the preview of an earlier topic with the same name.
func (r *request) checkTopicID(ctx context.Context, name string) error {
	id := r.PostFormValue("topicId")
	if id == "" {
		return nil
	}
	state, err := r.viewer.topics(ctx, name)
	switch {
	case err != nil:
		return err
	case state.Topic(name) == nil:
		return notFound("There is no topic %s, or you may not see it.", name)
	case state.Topic(name).ID != id:
		return &pageError{http.StatusConflict, "The topic was created again since the preview. Look at it again."}
	}
	return nil
}

func deleteTopic(ctx context.Context, r *request, client *admin.Client) (string, error) {
	name := r.PathValue("topic")
	if r.PostFormValue("name") != name {
		return "", badRequest("To delete the topic, write its name: %s.", name)
	}
	if err := r.checkTopicID(ctx, name); err != nil {
		return "", err
	}
	deletion, err := admin.PlanDeletion(ctx, client, name)
	if err == nil {
		err = deletion.Begin(ctx, client)
	}
	if err != nil {
		return "", err
	}
	unconfirmed := deletion.Await(ctx, client)
	if r.awaitTopic(ctx, name, false); len(deletion.Down)+len(unconfirmed) > 0 {
		return "/topics?done=deleting", nil
	}
	return "/topics?done=deleted", nil
}

func alterTopic(ctx context.Context, r *request, client *admin.Client) (string, error) {
	name, value := strings.TrimSpace(r.PostFormValue("setting")), strings.TrimSpace(r.PostFormValue("value"))
	set, deleted := map[string]string{name: value}, []string(nil)
	if value == "" {
		set, deleted = nil, []string{name}
	}
	topic := r.PathValue("topic")
	if err := r.checkTopicID(ctx, topic); err != nil {
		return "", err
	}
	if r.PostFormValue("harmless") != "" { // what a setting destroys depends on the others, which can have changed
		now := settingPreview{Topic: topic, Setting: name, Value: value}
		if err := now.read(ctx, client); err != nil {
			return "", err
		}
		if len(now.Losses) > 0 {
			return "", &pageError{http.StatusConflict, "The preview had no warning, but has one now. Look at it again."}
		}
	}
	of := admin.Resource{Kind: "topic", Name: topic}
	if value == "" { // brokers accept the removal of any key
		if _, err := settingsWith(ctx, client, of, name); err != nil {
			return "", err
		}
	}
	return topicURL(topic) + "?done=set", admin.AlterSettings(ctx, client, of, set, deleted)
}

// produce has a client of its own. A shared one would keep a record that it cannot deliver, and send it long after the
// page has reported the failure.
func produce(ctx context.Context, r *request, _ *admin.Client) (string, error) {
	envelope, err := r.envelope(ctx)
	if err != nil {
		return "", err
	}
	options := []kgo.Opt{kgo.AllowIdempotentProduceCancellation()}
	if envelope.Partition != nil {
		options = append(options, tools.NamedPartitions())
	}
	client, err := r.viewer.quick.dialer.connect(ctx, options...)
	if err != nil {
		return "", err
	}
	defer client.Close()
	topic := r.PathValue("topic")
	record := &kgo.Record{Topic: topic, Value: []byte(r.lines("value"))}
	envelope.Apply(record)
	err = admin.Outcome(client.Requests.ProduceSync(ctx, record).FirstErr())
	return topicURL(topic) + "/records?done=produced", err
}

// lines returns a text area of a form, without the \r that browsers add.
func (r *request) lines(field string) string {
	return strings.ReplaceAll(r.PostFormValue(field), "\r\n", "\n")
}

// envelope reads the key, headers and partition of a record from a form.
func (r *request) envelope(ctx context.Context) (e tools.Envelope, err error) {
	if key := r.PostFormValue("key"); key != "" {
		e.Key = []byte(key)
	}
	for line := range strings.SplitSeq(r.lines("headers"), "\n") {
		if strings.TrimSpace(line) != "" && e.AddHeader(line) != nil {
			return e, badRequest("The header %q is not NAME=VALUE.", line)
		}
	}
	text := r.PostFormValue("partition")
	if text == "" {
		return e, nil
	}
	_, topic, err := r.topic(ctx)
	if err != nil {
		return e, err
	}
	number, err := strconv.ParseUint(text, 10, 31)
	if err != nil || int(number) >= len(topic.Partitions) {
		return e, badRequest("Topic %s has no partition %s.", topic.Name, text)
	}
	e.Partition = new(int32(number))
	return e, nil
}

func electLeaders(ctx context.Context, r *request, client *admin.Client) (string, error) {
	_, topic, err := r.topic(ctx)
	if err != nil {
		return "", err
	}
	var partitions []cluster.TopicPartition
	for _, p := range topic.Partitions {
		partitions = append(partitions, cluster.TopicPartition{Topic: topic.Name, Partition: p.Partition})
	}
	results, err := admin.ElectLeaders(ctx, client, partitions, false)
	for _, result := range results {
		if result.Err != nil && !admin.IsAny(result.Err, kerr.ElectionNotNeeded, kerr.PreferredLeaderNotAvailable) {
			err = errors.Join(err, result.Err)
		}
	}
	return topicURL(topic.Name) + "?done=elected", err
}
