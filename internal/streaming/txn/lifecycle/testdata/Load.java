import java.nio.ByteBuffer;
import java.nio.file.*;
import java.util.*;
import kafka.coordinator.transaction.TransactionLog;
import org.apache.kafka.coordinator.transaction.*;

/**
 * Gives values of __transaction_state, one a line in hex, to the transaction coordinator of Kafka 4. It prints what that
 * reads. As after a load, it completes a decided transaction.
 */
public class Load {
    public static void main(String[] args) throws Exception {
        for (String line : Files.readAllLines(Path.of(args[0]))) {
            TransactionMetadata m = TransactionLog.readTxnRecordValue("tx", ByteBuffer.wrap(HexFormat.of().parseHex(line))).get();
            var partitions = m.topicPartitions().stream().map(String::valueOf).sorted().toList();
            System.out.printf("= %s %d %d %d %d %d [%s]%n", m.state().stateName(), m.producerId(), m.producerEpoch(), m.prevProducerId(),
                m.txnTimeoutMs(), m.txnStartTimestamp(), String.join(" ", partitions));
            if (m.state() == TransactionState.PREPARE_COMMIT || m.state() == TransactionState.PREPARE_ABORT)
                m.completeTransitionTo(m.prepareComplete(m.txnLastUpdateTimestamp()));
        }
    }
}
