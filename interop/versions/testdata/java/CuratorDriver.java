import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.atomic.DistributedAtomicLong;
import org.apache.curator.framework.recipes.cache.NodeCache;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryForever;
import org.apache.zookeeper.CreateMode;

/** Drives all versions of Curator, each on the client of ZooKeeper that it asks for. */
public class CuratorDriver extends Driver {
    private final CountDownLatch changed = new CountDownLatch(1);
    private CuratorFramework client;
    private NodeCache held;

    public static void main(String[] args) throws Exception {
        new CuratorDriver().serve(args);
    }

    @Override
    List<String> run(String command, List<String> words) throws Exception {
        if (client == null) {
            client = CuratorFrameworkFactory.newClient(servers, new RetryForever(100));
            client.start();
        }
        switch (command) {
            case "exercise" -> exercise();
            case "hold" -> {
                held = new NodeCache(client, client.create().withMode(CreateMode.EPHEMERAL).forPath(words.get(0)));
                held.start(true);
                held.getListenable().addListener(changed::countDown);
            }
            case "changed" -> {
                changed.await();
                return List.of(new String(held.getCurrentData().getData()));
            }
            case "close" -> client.close();
            default -> throw new IllegalArgumentException(command);
        }
        return List.of();
    }

    private void exercise() throws Exception {
        var lock = new InterProcessMutex(client, "/recipes/lock");
        var rival = new InterProcessMutex(client, "/recipes/lock");
        lock.acquire();
        expect(false, rival.acquire(1, TimeUnit.MILLISECONDS));
        lock.release();
        rival.acquire();

        try (var second = new LeaderLatch(client, "/recipes/leader", "second")) {
            try (var first = new LeaderLatch(client, "/recipes/leader", "first")) {
                first.start();
                first.await();
                second.start();
                expect("first", second.getLeader().getId());
            }
            second.await();
        }

        var counter = new DistributedAtomicLong(client, "/recipes/counter", new RetryForever(100));
        counter.increment();
        expect(2L, counter.increment().postValue());
    }
}
