package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/must"
	"understudy/internal/security/throwaway"
)

func TestRegistry(t *testing.T) {
	s, folder := newStage(t, 1), t.TempDir()
	trust, err := throwaway.Write(folder, "localhost", "ann")
	s.must(err)
	const registry = "registry --listen 127.0.0.1:0 "
	profile := func(lines string) string { return "-c " + s.file("bootstrap.servers="+s.Kafka()[0]+"\n"+lines) }
	s.expect(registry+profile("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
		`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b";`), "add --passwords FILE$")
	s.expect(registry+profile("security.protocol=SSL\nssl.keystore.type=PEM\nssl.keystore.location="+filepath.Join(folder, throwaway.Server)), "add --passwords FILE$")
	s.expect(registry+"--passwords "+s.file(""), "names no user")
	s.expect(registry+"--passwords "+s.file("ann="), "needs a name without a colon, and a password")
	for _, line := range []string{"ann: secret,admin", "ann: a=b", "ann = secret", "ann"} {
		s.expect(registry+"--passwords "+s.file("bob=secret\n"+line), "line 2: write USER=PASSWORD")
	}
	s.expect(registry+"--keystore=", "private key")
	s.expect("topic create two --partitions 2", "ok$")
	s.expect(registry+"--topic two", "it has 2 partitions")

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	line := fmt.Sprintf("%s --topic own --passwords %s --keystore %s", registry, s.file("ann=secret"), filepath.Join(folder, throwaway.Server))
	printed, out := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		_, err := s.execute(ctx, line, out)
		out.CloseWithError(err)
		ended <- err
	}()
	first, err := bufio.NewReader(printed).ReadString('\n')
	s.must(err)
	address := strings.TrimSpace(strings.TrimPrefix(first, "The schema registry is at https://"))
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: trust}}
	defer client.CloseIdleConnections()
	response, err := client.Post("https://ann:secret@"+address+"/subjects/s/versions", "application/json", strings.NewReader(`{"schema":"\"int\""}`))
	s.must(err)
	s.must(response.Body.Close())
	interrupt()
	s.must(<-ended)
	s.expect("consume --to-end own", `"subject":"s","version":1,"id":1`)
}

func TestRegistryReadsPasswordsLiterally(t *testing.T) {
	folder := t.TempDir()
	got, err := readPasswords(harness.WriteFile(t, folder, "users", "\ufeffann=a\\b=é \r\n\r\n# a comment\nbob=${env:X}\\"))
	must.NoError(t, err)
	if want := map[string]string{"ann": `a\b=é `, "bob": `${env:X}\`}; !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
