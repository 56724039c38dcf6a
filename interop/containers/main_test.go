package containers

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
)

// images are the names by which the programs of this test ask for the image. Testcontainers puts the
// prefix before the names of the original images.
const (
	prefix = "localhost/"
	image  = prefix + "understudy:dev"
)

var images = []string{"apache/kafka:4.1.0", "confluentinc/cp-kafka:7.9.0"}

// engine is a podman that serves Docker's API.
type engine struct {
	environment []string
	namespace   string // of the network
}

// start starts podman with the image.
func start(t *testing.T) *engine {
	t.Helper()
	longtest.Require(t)
	for _, program := range []string{"podman", "runc", "busybox", "nsenter", "ip", "iptables"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip("needs podman, runc, netavark, aardvark-dns, iptables, iproute2 and busybox-static: ", err)
		}
	}
	if os.Geteuid() != 0 {
		t.Skip("needs root, for a network of its own")
	}
	dir := t.TempDir()
	// The machine may not allow podman's default limits, and may not run systemd.
	harness.WriteFile(t, dir, "containers.conf", "[containers]\ndefault_ulimits = ['nofile=4096:4096', 'nproc=4096:4096']\n"+
		"[engine]\nruntime = 'runc'\ncgroup_manager = 'cgroupfs'\nevents_logger = 'file'\nlock_type = 'file'\ntmp_dir = '"+dir+"/tmp'\n"+
		"[network]\nnetwork_backend = 'netavark'\nnetwork_config_dir = '"+dir+"/networks'\n")
	harness.WriteFile(t, dir, "storage.conf", "[storage]\ndriver = 'overlay'\ngraphroot = '"+dir+"/graph'\nrunroot = '"+dir+"/run'\n")
	e := &engine{environment: append(os.Environ(), "CONTAINERS_CONF="+dir+"/containers.conf", "CONTAINERS_STORAGE_CONF="+dir+"/storage.conf")}
	t.Cleanup(func() { e.run(t, "podman", "system", "reset", "--force") })
	e.build(t, dir)
	e.serve(t, dir)
	return e
}

// build builds the image for both processors, on a base image with the busybox and bash of this machine.
// Nothing of the base runs during the build.
func (e *engine) build(t *testing.T, dir string) {
	t.Helper()
	e.run(t, "sh", "-ec", `
		mkdir -p "$0/base/bin" "$0/base/tmp" && chmod 1777 "$0/base/tmp" && cp "$(command -v busybox)" "$0/base/bin/busybox"
		for applet in $(busybox --list | grep -vx busybox); do ln -s busybox "$0/base/bin/$applet"; done
		mkdir -p "$0/base/usr/bin" && ln -s /bin/busybox "$0/base/usr/bin/env"
		install -D /bin/bash "$0/base/usr/local/bin/bash"
		for library in $(ldd /bin/bash | grep -o '/[^ ]*'); do install -D "$library" "$0/base$library"; done
		podman manifest create base
		for processor in amd64 arm64; do
			tar -C "$0/base" -c . | podman import --arch $processor - base-$processor
			podman manifest add base containers-storage:localhost/base-$processor
		done`, dir)
	e.environment = append(e.environment, "BASE=localhost/base")
	e.run(t, "../../image/build", image)
	for _, name := range images {
		e.run(t, "podman", "tag", image, prefix+name)
	}
}

// serve starts Docker's API in a new network namespace.
func (e *engine) serve(t *testing.T, dir string) {
	t.Helper()
	socket := filepath.Join(dir, "docker.sock")
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	listener.SetUnlinkOnClose(false)
	file, err := listener.File()
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	network := fmt.Sprintf("understudy-%d", os.Getpid())
	e.run(t, "ip", "netns", "add", network)
	t.Cleanup(func() { e.run(t, "ip", "netns", "delete", network) })
	e.run(t, "ip", "-n", network, "link", "set", "lo", "up")
	e.namespace = "--net=/run/netns/" + network
	service := exec.Command("nsenter", e.namespace, "sh", "-c", "LISTEN_FDS=1 LISTEN_PID=$$ exec podman --log-level=error system service --time=0")
	service.Env, service.ExtraFiles, service.Stderr = e.environment, []*os.File{file}, t.Output()
	if err := service.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		e.run(t, "podman", "rm", "--all", "--force", "--time=0")
		_ = service.Process.Kill()
		_ = service.Wait()
	})
	e.environment = append(e.environment,
		"DOCKER_HOST=unix://"+socket, "TESTCONTAINERS_HUB_IMAGE_NAME_PREFIX="+prefix,
		"TESTCONTAINERS_RYUK_DISABLED=true", "TESTCONTAINERS_HOST_OVERRIDE=localhost", "TESTCONTAINERS_CONNECTION_MODE=docker_host",
	)
}

// run runs a program and returns its output.
func (e *engine) run(t *testing.T, program string, arguments ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), harness.MaxWait) // also for cleaning up
	defer cancel()
	command := exec.CommandContext(ctx, program, arguments...)
	command.Env = e.environment
	return harness.CombinedOutput(t, command)
}

// inside makes a command run in the network of the containers.
func (e *engine) inside(t *testing.T, command *exec.Cmd) *exec.Cmd {
	t.Helper()
	nsenter, err := exec.LookPath("nsenter")
	if err != nil {
		t.Fatal(err)
	}
	command.Path, command.Args = nsenter, append([]string{nsenter, e.namespace}, command.Args...)
	command.Env = append(slices.Clip(e.environment), command.Env...)
	return command
}
