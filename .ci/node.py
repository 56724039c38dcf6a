"""A Kubernetes cluster of one node, for .ci/kubernetes. It must run in namespaces of its own.

etcd, the API server, the controllers, the scheduler, the kubelet, kube-proxy, containerd and the CNI
plugins are the real programs. dnsmasq answers in the place of CoreDNS, and this module gives load
balancers their addresses. Limits for memory and processors, and NetworkPolicies, are not enforced.
"""
import json
import os
import pathlib
import secrets
import signal
import ssl
import subprocess
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

T = TypeVar("T")
Word = str | pathlib.Path  # of a command

ADDRESS = "192.0.2.1"  # of the node; the machine "outside" has the next one, and no route to the pods
BALANCERS = "198.51.100."
MAX_WAIT = 900  # seconds; nothing is expected to take nearly as long

# The kubelet would set these for the whole machine. It gets files in their place.
KERNEL_SETTINGS = {"vm/overcommit_memory": 1, "vm/panic_on_oom": 0, "kernel/panic": 10, "kernel/panic_on_oops": 1,
                   "kernel/keys/root_maxkeys": 1000000, "kernel/keys/root_maxbytes": 25000000}


def run(*command: Word, **options: Any) -> str:
    """Runs a program, and returns its output."""
    done: subprocess.CompletedProcess[str] = subprocess.run(command, text=True, capture_output=True, timeout=2 * MAX_WAIT, check=False, **options)
    if done.returncode:
        raise RuntimeError(f"{' '.join(map(str, command))}: status {done.returncode}\n{done.stdout}{done.stderr}")
    return done.stdout


def until(what: str, condition: Callable[[], T]) -> T:
    """Returns the first true result of a function, which may fail until then."""
    end = time.monotonic() + MAX_WAIT
    last: object = None
    while time.monotonic() < end:
        try:
            if result := condition():
                return result
            last = result
        except (OSError, RuntimeError, LookupError) as failure:
            last = failure
        time.sleep(1)
    raise TimeoutError(f"waited in vain for {what}: {last}")


class Node:
    def __init__(self, folder: str, images: list[str]) -> None:
        """images are archives, which have the names of their images. One is localhost/pause:latest."""
        self.folder, self.images = pathlib.Path(folder), images
        self.programs: dict[str, subprocess.Popen[bytes]] = {}
        self.token, self.stopping = secrets.token_hex(), threading.Event()

    def __enter__(self) -> "Node":
        try:
            self.isolate()
            self.start_control_plane()
            self.start_node()
            self.add_volumes()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.stopping.set()
        containerd = self.programs.pop("containerd", None)
        for program in self.programs.values():
            program.kill()
            program.wait()
        if containerd:  # runc removes the control groups that it has made
            for task in run("ctr", "-n", "k8s.io", "tasks", "list", "--quiet").split():
                subprocess.run(["ctr", "-n", "k8s.io", "tasks", "delete", "--force", task], capture_output=True, check=False)
            containerd.kill()

    def file(self, name: str, content: object) -> pathlib.Path:
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content))
        return path

    def start(self, program: str, *arguments: Word) -> None:
        with open(self.folder / f"{program}.log", "w") as log:
            self.programs[program] = subprocess.Popen([program, *arguments], stdout=log, stderr=log)

    def api(self, path: str, body: object = None, method: str | None = None) -> Any:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        request = urllib.request.Request(f"https://{ADDRESS}:6443{path}", json.dumps(body).encode() if body else None, method=method,
                                         headers={"Authorization": f"Bearer {self.token}", "Content-Type": kind})
        with self.opener.open(request, timeout=MAX_WAIT) as response:
            return json.load(response)

    def isolate(self) -> None:
        for name, value in KERNEL_SETTINGS.items():
            if os.path.exists(f"/proc/sys/{name}"):
                run("mount", "--bind", self.file(f"kernel/{name}", f"{value}\n"), f"/proc/sys/{name}")
        resolver = f"nameserver {ADDRESS}\nsearch default.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n"
        run("mount", "--bind", self.file("resolv.conf", resolver), "/etc/resolv.conf")
        run("sh", "-ec", f"""
            for folder in /run /var/lib /var/log; do mount -t tmpfs node $folder; done
            mount --make-rshared /
            hostname node
            ip link set lo up
            ip netns add outside
            ip link add eth0 up type veth peer name eth0 netns outside
            ip address add {ADDRESS}/24 dev eth0
            ip route add default via 192.0.2.2
            ip -n outside address add 192.0.2.2/24 dev eth0
            ip -n outside link set eth0 up
            ip -n outside route add {BALANCERS}0/24 via {ADDRESS}
            echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables""")
        for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
            del os.environ[name]

    def start_control_plane(self) -> None:
        key, certificate = self.folder / "key.pem", self.folder / "certificate.pem"
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "1", "-subj", "/CN=node",
            "-addext", f"subjectAltName=IP:{ADDRESS},IP:10.96.0.1", "-keyout", key, "-out", certificate)
        self.opener = urllib.request.build_opener(urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=certificate)))
        self.kubeconfig = os.environ["KUBECONFIG"] = str(self.file("kubeconfig", {
            "apiVersion": "v1", "kind": "Config", "current-context": "node",
            "clusters": [{"name": "node", "cluster": {"server": f"https://{ADDRESS}:6443", "certificate-authority": str(certificate)}}],
            "users": [{"name": "admin", "user": {"token": self.token}}],
            "contexts": [{"name": "node", "context": {"cluster": "node", "user": "admin"}}],
        }))
        os.environ["KUBECACHEDIR"] = str(self.folder / "cache")
        self.start("etcd", f"--data-dir={self.folder}/etcd", "--unsafe-no-fsync")
        self.start("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--advertise-address={ADDRESS}", "--authorization-mode=RBAC",
                   f"--tls-cert-file={certificate}", f"--tls-private-key-file={key}", "--service-cluster-ip-range=10.96.0.0/16",
                   f"--token-auth-file={self.file('tokens', f'{self.token},admin,admin,system:masters')}",
                   f"--service-account-key-file={certificate}", f"--service-account-signing-key-file={key}",
                   "--service-account-issuer=https://kubernetes.default.svc", "--kubelet-preferred-address-types=InternalIP")
        until("the API server", lambda: self.api("/api/v1/namespaces/default/services/kubernetes"))
        common = f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0"
        self.start("kube-controller-manager", *common, f"--root-ca-file={certificate}", "--node-monitor-grace-period=10m",
                   f"--flex-volume-plugin-dir={self.folder}/plugins")
        self.start("kube-scheduler", *common)

    def start_node(self) -> None:
        self.file("cni/pods.conflist", {"cniVersion": "1.0.0", "name": "pods", "plugins": [
            {"type": "bridge", "isDefaultGateway": True, "hairpinMode": True, "ipam": {"type": "host-local", "subnet": "10.244.0.0/24"}}]})
        self.start("containerd", "--config", self.file("containerd.toml", f"""
            version = 2
            root = "{self.folder}/containerd"
            disabled_plugins = ["io.containerd.internal.v1.opt"]
            [plugins."io.containerd.grpc.v1.cri"]
            sandbox_image = "localhost/pause:latest"
            disable_apparmor = true
            disable_cgroup = true
            restrict_oom_score_adj = true
            cni = {{bin_dir = "/usr/lib/cni", conf_dir = "{self.folder}/cni"}}"""))
        until("containerd", lambda: run("ctr", "version"))
        for archive in self.images:
            run("ctr", "-n", "k8s.io", "images", "import", archive)
        self.start("kubelet", f"--kubeconfig={self.kubeconfig}", f"--root-dir={self.folder}/kubelet", f"--node-ip={ADDRESS}",
                   "--config", self.file("kubelet.json", {
                       "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
                       "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}}, "authorization": {"mode": "AlwaysAllow"},
                       "cgroupsPerQOS": False, "enforceNodeAllocatable": [], "failCgroupV1": False, "failSwapOn": False, "oomScoreAdj": 0,
                       "clusterDNS": [ADDRESS], "clusterDomain": "cluster.local", "resolvConf": "", "volumePluginDir": f"{self.folder}/plugins",
                       "evictionHard": {"memory.available": "1Mi"}, "imageGCHighThresholdPercent": 100}))
        self.start("kube-proxy", f"--kubeconfig={self.kubeconfig}", "--cluster-cidr=10.244.0.0/24", "--oom-score-adj=0",
                   "--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0", "--conntrack-tcp-timeout-close-wait=0")
        self.start("dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--address=/#/",
                   f"--addn-hosts={self.file('hosts', '')}")
        until("the node", lambda: any(c["type"] == "Ready" and c["status"] == "True" for c in self.api("/api/v1/nodes/node")["status"]["conditions"]))
        until("the default account", lambda: self.api("/api/v1/namespaces/default/serviceaccounts/default"))
        threading.Thread(target=self.follow_services, daemon=True).start()

    def add_volumes(self) -> None:
        here = {"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}]}}
        for number in range(40):
            path = self.folder / f"volumes/{number}"
            (path / "lost+found").mkdir(parents=True)
            self.api("/api/v1/persistentvolumes", {"metadata": {"name": f"disk-{number}"}, "spec": {
                "capacity": {"storage": "50Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": str(path)}, "nodeAffinity": here}})

    def follow_services(self) -> None:
        """Keeps the names of Services and their pods in DNS, and gives each load balancer an address."""
        known, balancers = "", 0
        while not self.stopping.wait(1):
            try:
                services = self.api("/api/v1/namespaces/default/services")["items"]
                slices = self.api("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices")["items"]
                for service in services:
                    if service["spec"]["type"] == "LoadBalancer" and not service["status"]["loadBalancer"]:
                        balancers += 1
                        self.api(f"/api/v1/namespaces/default/services/{service['metadata']['name']}/status",
                                 {"status": {"loadBalancer": {"ingress": [{"ip": f"{BALANCERS}{balancers}"}]}}}, "PATCH")
            except OSError:
                continue
            hosts = "".join(f"{address} {name}.default.svc.cluster.local\n" for address, name in sorted(names(services, slices)))
            if hosts != known:
                known = hosts
                self.file("hosts.new", hosts).replace(self.folder / "hosts")
                self.programs["dnsmasq"].send_signal(signal.SIGHUP)


def names(services: list[Any], slices: list[Any]) -> Iterator[tuple[str, str]]:
    """Yields addresses with their names in the namespace, as Kubernetes' specification of DNS has them."""
    addresses = {service["metadata"]["name"]: service["spec"]["clusterIP"] for service in services}
    yield from ((address, name) for name, address in addresses.items() if address != "None")
    for piece in slices:
        service = piece["metadata"]["labels"]["kubernetes.io/service-name"]
        for endpoint in piece.get("endpoints") or []:
            if addresses.get(service) == "None" and endpoint["conditions"].get("ready"):
                yield endpoint["addresses"][0], service
                if "hostname" in endpoint:
                    yield endpoint["addresses"][0], f"{endpoint['hostname']}.{service}"
