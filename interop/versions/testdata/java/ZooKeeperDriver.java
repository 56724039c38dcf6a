import static org.apache.zookeeper.ZooDefs.Ids.CREATOR_ALL_ACL;
import static org.apache.zookeeper.ZooDefs.Ids.OPEN_ACL_UNSAFE;

import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.apache.zookeeper.AddWatchMode;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.Op;
import org.apache.zookeeper.Watcher;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.data.Stat;

/** Drives all versions of ZooKeeper's own client. */
public class ZooKeeperDriver extends Driver {
    private final BlockingQueue<String> events = new LinkedBlockingQueue<>();
    private ZooKeeper client;
    private String held;

    public static void main(String[] args) throws Exception {
        new ZooKeeperDriver().serve(args);
    }

    @Override
    List<String> run(String command, List<String> words) throws Exception {
        if (client == null) {
            client = new ZooKeeper(servers, 30_000, event -> {
                if (event.getPath() != null) {
                    events.add(event.getType() + " " + event.getPath());
                }
            });
        }
        switch (command) {
            case "exercise" -> {
                exercise();
                exerciseAdditions();
            }
            case "hold" -> {
                held = create(words.get(0), CreateMode.EPHEMERAL);
                client.getData(held, true, null);
            }
            case "changed" -> {
                expect("NodeDataChanged " + held, events.take());
                return List.of(new String(client.getData(held, false, null)));
            }
            case "close" -> client.close();
            default -> throw new IllegalArgumentException(command);
        }
        return List.of();
    }

    private String create(String path, CreateMode mode) throws Exception {
        return client.create(path, null, OPEN_ACL_UNSAFE, mode);
    }

    private void exercise() throws Exception {
        expect(null, client.exists("/queue", true));
        create("/queue", CreateMode.PERSISTENT);
        expect("NodeCreated /queue", events.take());
        expect(List.of(), client.getChildren("/queue", true));
        expect("/queue/job0000000000", create("/queue/job", CreateMode.EPHEMERAL_SEQUENTIAL));
        expect("NodeChildrenChanged /queue", events.take());

        var change = List.of(Op.check("/queue", 0), Op.setData("/queue", new byte[100_000], -1));
        expect(2, client.multi(change).size());
        try {
            client.multi(change);
            throw new AssertionError("the old version was accepted");
        } catch (KeeperException.BadVersionException e) {
            expect(1, client.exists("/queue", false).getVersion());
        }

        client.addAuthInfo("digest", "ann:example".getBytes());
        client.create("/private", null, CREATOR_ALL_ACL, CreateMode.PERSISTENT);
        expect("digest", client.getACL("/private", new Stat()).get(0).getId().getScheme());
    }

    private void exerciseAdditions() throws Exception {
        if (since("3.5")) {
            client.exists(create("/container", CreateMode.CONTAINER), true);
            client.removeAllWatches("/container", Watcher.WatcherType.Data, false);
            expect("DataWatchRemoved /container", events.take());
        }
        if (since("3.6")) {
            client.addWatch("/queue", AddWatchMode.PERSISTENT_RECURSIVE);
            expect("NodeCreated " + create("/queue/next", CreateMode.EPHEMERAL), events.take());
            expect(2, client.getAllChildrenNumber("/queue"));
            expect(2, client.getEphemerals().size());
        }
        if (since("3.7")) {
            expect(2, client.whoAmI().size());
        }
    }
}
