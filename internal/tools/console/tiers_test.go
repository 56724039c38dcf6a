package console

import (
	"net/http"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/process/config"
	"understudy/internal/tools/admin"
)

func TestPagesShowBothTiers(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	properties := config.TierInto(t.TempDir())
	properties["remote.log.manager.task.interval.ms"] = "20"
	properties["rlmm.config.remote.log.metadata.topic.num.partitions"] = "1"
	properties["rlmm.config.remote.log.metadata.topic.replication.factor"] = "1"
	s := newStage(t, 1, properties)
	s.topic("plain", []int32{1})
	must(t, admin.CreateTopic(t.Context(), &admin.Client{Client: s.admin, Requests: s.client},
		admin.TopicSpec{Name: "old", Settings: map[string]string{"remote.storage.enable": "true", "local.retention.ms": "1"}}))
	s.fill("old", 0, 1, time.Now().Add(-time.Hour))
	r := s.reader(Config{Changes: true})
	r.Sees("/topics/old", "69 B in tiered storage", "On disk from")
	r.Sees("/topics/old/delete", "69 B in tiered storage")
	r.Sees("/topics", "69 B tiered").Lacks(admin.RemoteMetadataTopic)
	r.Sees("/topics/plain", "Partitions").Lacks("iered storage")
	const deletion = "/topics/" + admin.RemoteMetadataTopic + "/delete"
	form := r.Sees(deletion, "the list of all segments")
	r.Posts(deletion, append(hiddenFields(form), "name", admin.RemoteMetadataTopic)...).Is(http.StatusBadRequest, "first delete old")
}
