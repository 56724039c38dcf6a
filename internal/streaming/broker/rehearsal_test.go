package broker

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/security/keystore/testkeys"
	"understudy/internal/streaming/registry"
)

// spoiled is a cluster whose broker 2 has stopped, and gets a reason not to start again.
type spoiled struct {
	*testCluster
	session *zkclient.Client
}

func (s spoiled) set(settings ...string) {
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		s.extra[name] = value
	}
}

// file writes a file in the folder of broker 2, and returns its path.
func (s spoiled) file(name, text string) string {
	path := filepath.Join(s.dir, "2", name)
	must.NoError(s.t, os.MkdirAll(filepath.Dir(path), 0o700))
	must.NoError(s.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (s spoiled) freePort() string {
	_, number, _ := strings.Cut(porttest.Address(s.t), ":")
	return number
}

// brokenLink makes a link that leads nowhere in the folder of broker 2, and returns its path.
func (s spoiled) brokenLink(name string) string {
	path := s.file(name, "")
	must.NoError(s.t, errors.Join(os.Remove(path), os.Symlink("/unmounted/disk", path)))
	return path
}

func (s spoiled) znode(path, data string) {
	replace := zkclient.Multi(zkclient.Delete(path, registry.AnyVersion), zkclient.Create(path, []byte(data), zkclient.Persistent))
	if s.session.Do(s.t.Context(), replace).Err != nil {
		must.NoError(s.t, s.session.Do(s.t.Context(), zkclient.Create(path, []byte(data), zkclient.Persistent)).Err)
	}
}

// protect creates the missing ones of some znodes, and gives the last one an ACL.
func (s spoiled) protect(acl []jute.ACL, paths ...string) {
	for _, path := range paths {
		s.session.Do(s.t.Context(), zkclient.Create(path, nil, zkclient.Persistent)) // SetACL fails if it is missing
	}
	must.NoError(s.t, s.session.Do(s.t.Context(), zkclient.SetACL(paths[len(paths)-1], acl, registry.AnyVersion)).Err)
}

// unreadable keeps brokers from reading a znode.
var unreadable = []jute.ACL{{Perms: jute.PermAll &^ jute.PermRead, ID: jute.ReadOnlyACL[0].ID}}

func (s spoiled) config(kind, entity, name, value string) {
	s.znode(registry.ConfigPath(kind, entity), string(registry.EncodeConfig(map[string]string{name: value})))
}

const firstSegment = "t-0/00000000000000000000.log"

// refusals has a way to cause each refusal of a start, by a part of its text.
var refusals = map[string]func(spoiled){
	"stop the server that has it": func(s spoiled) { s.set("listeners=PLAINTEXT://" + porttest.Listen(s.t).Addr().String()) },
	"listeners: :": func(s spoiled) {
		number := s.freePort()
		s.set("listeners=PLAINTEXT://127.0.0.1:"+number+",X://:"+number, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,X:PLAINTEXT")
	},
	"understudy.http.address: localhost:": func(s spoiled) {
		number := s.freePort()
		s.set("listeners=PLAINTEXT://127.0.0.1:"+number, "understudy.http.address=localhost:"+number)
	},
	"listener SSL": func(s spoiled) {
		s.set("listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0", "ssl.keystore.location="+s.file("keys.pem", "none"))
	},
	"TLS to ZooKeeper": func(s spoiled) {
		s.set("zookeeper.ssl.client.enable=true", "zookeeper.ssl.truststore.location="+s.file("ca.pem", "none"))
	},
	"there is a file of that name":            func(s spoiled) { s.set("log.dirs=" + s.file("plain", "")) },
	"which is not a partition's directory":    func(s spoiled) { s.file("log/backup/notes", "") },
	"only 0 (ZooKeeper mode)":                 func(s spoiled) { s.file("log/meta.properties", "version=1\nnode.id=2\n") },
	"belongs to broker 2, not to 3":           func(s spoiled) { s.set("broker.id=3") },
	"belongs to cluster other":                func(s spoiled) { s.file("log/meta.properties", "version=0\nbroker.id=2\ncluster.id=other\n") },
	"moved is a symbolic link to /unmounted":  func(s spoiled) { s.set("log.dirs=" + s.brokenLink("moved")) },
	"parent is a symbolic link to /unmounted": func(s spoiled) { s.set("log.dirs=" + s.brokenLink("parent") + "/kafka/log") },
	".log is a symbolic link to /unmounted":   func(s spoiled) { s.brokenLink("log/" + firstSegment) },
	"is in two log directories": func(s spoiled) {
		s.set("log.dirs=" + filepath.Join(s.dir, "2", "log") + "," + filepath.Join(s.dir, "2", "second"))
		s.file("log/"+firstSegment, "one")
		s.file("second/"+firstSegment, "other")
	},
	"before offset 4000 in tiered storage": func(s spoiled) {
		s.file("log/gone-0/00000000000000004000.log", "")
		s.file("log/gone-0/remote-records", "")
		s.file("log/log-start-offset-checkpoint", "0\n1\ngone 0 0\n")
	},
	"a KRaft controller": func(s spoiled) { s.znode(registry.PathController, `{"brokerid":3000,"kraftControllerEpoch":4}`) },
	"remote.storage.enable=true": func(s spoiled) {
		s.file("log/remote-log-index-cache/x", "")
		s.config("topics", "t", "remote.storage.enable", "true")
	},
	"Confluent's tiered storage": func(s spoiled) {
		s.file("log/meta.properties", "#\n#Java's date\nversion=0\nbroker.id=2\n")
		s.config("topics", "t", "confluent.tier.enable", "true")
	},
	"cannot run next to it": func(s spoiled) {
		s.znode(registry.BrokerPath(7), `{"version":4,"listener_security_protocol_map":{"OTHER":"PLAINTEXT"},"endpoints":["OTHER://127.0.0.1:1"]}`)
	},
	"the znodes are protected": func(s spoiled) {
		must.NoError(s.t, s.session.Do(s.t.Context(), zkclient.SetACL(registry.PathConfig, jute.ReadOnlyACL, registry.AnyVersion)).Err)
	},
	"list /config/users": func(s spoiled) { s.protect(unreadable, "/config/users") },
	"/config/clients/c":  func(s spoiled) { s.protect(unreadable, "/config/clients/c") },
	"/brokers/topics/t":  func(s spoiled) { s.protect(unreadable, "/brokers/topics/t") },
	"read /kafka-acl/Topic/t": func(s spoiled) {
		s.set("authorizer.class.name=kafka.security.authorizer.AclAuthorizer")
		s.protect(unreadable, "/kafka-acl", "/kafka-acl/Topic", "/kafka-acl/Topic/t")
	},
	"create /kafka-acl/": func(s spoiled) {
		s.set("authorizer.class.name=kafka.security.authorizer.AclAuthorizer")
		s.protect(jute.ReadOnlyACL, "/kafka-acl")
	},
	"list /delegation_token/tokens": func(s spoiled) {
		s.set("delegation.token.secret.key=secret")
		s.protect(unreadable, "/delegation_token", "/delegation_token/tokens")
	},
	"create the chroot /closed/a/b": func(s spoiled) {
		s.set("zookeeper.connect="+s.servers+"/closed/a/b", "log.dirs="+filepath.Join(s.dir, "2", "new"))
		s.protect(jute.ReadOnlyACL, "/closed")
	},
	"take a broker id": func(s spoiled) {
		s.set("broker.id=-1", "log.dirs="+filepath.Join(s.dir, "2", "new"))
		s.protect(jute.ReadOnlyACL, registry.PathBrokerSequence)
	},
	"is a persistent znode": func(s spoiled) { s.znode(registry.BrokerPath(2), "{}") },
	registry.PathClusterID:  func(s spoiled) { s.znode(registry.PathClusterID, "{") },
	registry.PathStandby:    func(s spoiled) { s.znode(registry.PathStandby, "{") },
	"protects this broker":  func(s spoiled) { s.config("brokers", "2", "ssl.client.auth", "required") },
	"cannot use the stores that kafka-configs has set": func(s spoiled) {
		keys := s.file("keys.pem", "")
		testkeys.New(s.t).Issue(keys, "broker")
		s.set("listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0", "ssl.keystore.location="+keys)
		s.config("brokers", "2", "listener.name.ssl.ssl.keystore.location", keys+".gone")
	},
	"already registered by broker 1": func(s spoiled) { s.set("advertised.listeners=PLAINTEXT://" + s.brokers[1].Endpoints()[0].Address()) },
	"another broker with broker.id=1": func(s spoiled) {
		s.set("broker.id=1", "log.dirs="+filepath.Join(s.dir, "2", "new"))
	},
}

// TestRehearsalNamesEachRefusal: the rehearsal changes no file, and the start then fails as it has said.
func TestRehearsalNamesEachRefusal(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	for want, spoil := range refusals {
		t.Run(strings.ReplaceAll(want, ",", ""), func(t *testing.T) { // log.dirs has the name
			c := newTestCluster(t, 2, map[string]string{})
			c.createTopic("t", 1, 2, nil)
			c.shutdown(2)
			spoil(spoiled{c, c.znodes()})
			before := filesBelow(t, filepath.Join(c.dir, "2"))
			found, unanswered := Rehearse(t.Context(), c.newBroker(2).config.Broker)
			must.NoError(t, unanswered)
			if len(found) == 0 || !strings.Contains(found[0].Error(), want) {
				t.Errorf("the rehearsal: %q", found)
			}
			if after := filesBelow(t, filepath.Join(c.dir, "2")); !maps.Equal(before, after) {
				t.Errorf("files before the rehearsal: %q\nafter it: %q", before, after)
			}
			if err := c.tryStart(2); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("the start: %v", err)
			}
		})
	}
}

func TestRehearsalContinuesAfterARefusal(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{})
	wanted := []string{"stop the server that has it", "which is not a partition's directory", "protects this broker", "a KRaft controller"}
	for _, want := range wanted {
		refusals[want](spoiled{c, c.znodes()})
	}
	found, _ := Rehearse(t.Context(), c.newBroker(2).config.Broker)
	if !slices.EqualFunc(found, wanted, func(err error, want string) bool { return strings.Contains(err.Error(), want) }) {
		t.Errorf("%q", found)
	}
}

// The port, the lock and the id of a running broker are free when its successor starts.
func TestRehearsalOfARunningBrokerAndOfANewOne(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{})
	c.extra["listeners"] = "PLAINTEXT://" + c.brokers[1].Endpoints()[0].Address()
	if found, err := Rehearse(t.Context(), c.newBroker(1).config.Broker); len(found) > 0 || err != nil {
		t.Errorf("the running broker: %q, %v", found, err)
	}
	c.extra = map[string]string{
		"zookeeper.connect": c.servers + "/new/cluster", "broker.id": "-1", "delegation.token.secret.key": "secret",
		"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer",
	}
	if found, err := Rehearse(t.Context(), c.newBroker(2).config.Broker); len(found) > 0 || err != nil {
		t.Errorf("the first broker of a cluster: %q, %v", found, err)
	}
	_, dir := os.Stat(filepath.Join(c.dir, "2", "log"))
	if chroot := c.znodes().Do(t.Context(), zkclient.Exists("/new", false)).Err; dir == nil || chroot == nil {
		t.Errorf("the rehearsal has created the log directory or the chroot: %v, %v", dir, chroot)
	}
}

func TestRehearsalChangesNoZnode(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{})
	c.extra = map[string]string{
		"broker.id": "-1", "delegation.token.secret.key": "secret", "authorizer.class.name": "kafka.security.authorizer.AclAuthorizer",
	}
	settings := c.newBroker(2).config.Broker
	settings.InitialUsers = map[string]string{"alice": "secret"}
	if found, err := Rehearse(t.Context(), settings); len(found) > 0 || err != nil {
		t.Errorf("%q, %v", found, err)
	}
	session := c.znodes()
	for _, path := range []string{"/kafka-acl", "/delegation_token", "/config/users/alice", registry.BrokerPath(-1)} {
		if session.Do(t.Context(), zkclient.Exists(path, false)).Err == nil {
			t.Errorf("the rehearsal has created %s", path)
		}
	}
	if taken := session.Do(t.Context(), zkclient.Exists(registry.PathBrokerSequence, false)).Stat.Version; taken != 0 {
		t.Errorf("the rehearsal has taken %d ids", taken)
	}
}

func TestAChrootThatExistsMayHaveAProtectedParent(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{})
	s := spoiled{c, c.znodes()}
	s.znode("/closed", "")
	s.znode("/closed/kafka", "")
	s.protect(jute.ReadOnlyACL, "/closed")
	must.NoError(t, registry.EnsureChroot(t.Context(), zkclient.Config{Servers: c.servers + "/closed/kafka"}))
}
