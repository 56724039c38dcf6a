# Homebrew's formula. .ci/release sets HOMEPAGE, VERSION and the checksums, and writes the result next
# to the archives: copy that file to the folder Formula of a tap.
class Understudy < Formula
  desc "Apache Kafka (ZooKeeper mode) and Apache ZooKeeper without a JVM"
  homepage "HOMEPAGE"
  version "VERSION"
  license "Apache-2.0"

  on_macos do
    on_arm do
      url "HOMEPAGE/releases/download/vVERSION/understudy-VERSION-darwin-arm64.tar.gz"
      sha256 "SHA256-OF-darwin-arm64"
    end
    on_intel do
      url "HOMEPAGE/releases/download/vVERSION/understudy-VERSION-darwin-amd64.tar.gz"
      sha256 "SHA256-OF-darwin-amd64"
    end
  end

  on_linux do
    on_arm do
      url "HOMEPAGE/releases/download/vVERSION/understudy-VERSION-linux-arm64.tar.gz"
      sha256 "SHA256-OF-linux-arm64"
    end
    on_intel do
      url "HOMEPAGE/releases/download/vVERSION/understudy-VERSION-linux-amd64.tar.gz"
      sha256 "SHA256-OF-linux-amd64"
    end
  end

  def install
    bin.install "understudy"
    bash_completion.install "completions/understudy.bash" => "understudy"
    fish_completion.install "completions/understudy.fish"
    zsh_completion.install "completions/_understudy"
    pkgshare.install "examples", "docs", *Dir["*.md"]
  end

  service do
    run [opt_bin/"understudy", "start", "--data", var/"lib/understudy"]
    keep_alive true
    log_path var/"log/understudy.log"
    error_log_path var/"log/understudy.log"
  end

  test do
    kafka = "127.0.0.1:#{free_port}"
    server = spawn bin/"understudy", "start", "--kafka", kafka, "--zookeeper", "127.0.0.1:0", "--data", testpath/"data"
    begin
      sleep 0.1 until quiet_system bin/"understudy", "topic", "create", "greetings", "-c", kafka
      assert_match "greetings", shell_output("#{bin}/understudy topic list -c #{kafka}")
    ensure
      Process.kill "TERM", server
      Process.wait server
    end
  end
end
