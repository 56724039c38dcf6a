package standin;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import javassist.CannotCompileException;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.CtConstructor;
import javassist.CtField;
import javassist.CtMethod;
import javassist.Modifier;
import javassist.NotFoundException;
import javassist.bytecode.AccessFlag;
import javassist.expr.ExprEditor;
import javassist.expr.MethodCall;
import org.junit.jupiter.api.extension.Extension;

/**
 * Writes changed copies of some of Apache's classes into a folder, which precedes the jars on the
 * class path. Most changes only make a method ask {@link Hooks} first.
 */
public final class Patch {
  private static final Set<CtClass> changed = new HashSet<>();

  private Patch() {}

  public static void main(String[] args) throws Exception {
    replaceServers();
    runKraftTestsInZooKeeperMode();
    cacheSaltedPasswords();

    hook("org.junit.jupiter.api.AssertionFailureBuilder", "buildAndThrow");
    hook("kafka.utils.TestUtils$", "verifyNoUnexpectedThreads|meterCountOpt|metersCount");
    hook("kafka.test.junit.ClusterTestExtensions", "beforeEach|afterEach");
    hook("kafka.integration.KafkaServerTestHarness", "waitForUserScramCredential.*Brokers");
    hook("kafka.api.EndToEndAuthorizationTest", "confirmReauthenticationMetrics");
    hook("kafka.server.DynamicBrokerReconfigurationTest", "verifyThreads");
    hook("org.apache.kafka.test.TestSslUtils", "generateKeyPair");
    // understudy refuses certificates with SHA-1.
    edit("org.apache.kafka.test.TestSslUtils$CertificateBuilder")
        .getConstructor("(ILjava/lang/String;)V")
        .insertBeforeBody("$2 = $2.replace(\"SHA1\", \"SHA256\");");
    // A test advances its brokers' clock between two appends. A real clock must move, too.
    edit("org.apache.kafka.common.utils.MockTime")
        .getDeclaredMethod("sleep")
        .insertBefore("Thread.sleep(Math.min($1, 2L));");
    // ApacheDS keeps a connection that its client has closed, and then spins on it.
    edit("org.apache.directory.server.kerberos.protocol.KerberosProtocolHandler")
        .getDeclaredMethod("inputClosed")
        .setBody("$1.closeOnFlush();");

    for (CtClass type : changed) {
      type.writeFile(args[0]);
    }
    // JUnit finds extensions by this file.
    Path services = Files.createDirectories(Path.of(args[0], "META-INF/services"));
    Files.writeString(services.resolve(Extension.class.getName()), Runner.class.getName());
  }

  private static void replaceServers() throws NotFoundException, CannotCompileException {
    hook(
        "kafka.server.KafkaServer",
        "startup|shutdown|awaitShutdown|isShutdown|boundPort|brokerState|clusterId|config"
            + "|authorizer|zkClient|metrics|socketServer|kafkaController|kafkaScheduler"
            + "|dataPlaneRequest[A-Za-z]+|[a-zA-Z]+Managers?|[a-z]+Coordinator|[a-z]+Cache"
            + "|remoteLogManagerOpt|credentialProvider|brokerTopicStats|dynamicConfigHandlers"
            + "|logDirFailureChannel|brokerFeatures|featureChangeListener");
    hook("kafka.zk.EmbeddedZookeeper", "port|shutdown");
    edit("kafka.zk.EmbeddedZookeeper")
        .getConstructors()[0]
        .insertBeforeBody(askHooks("EmbeddedZookeeper.new", "$0", ""));
    String store = "org.apache.kafka.server.log.remote.storage.LocalTieredStorage";
    hook(store, "addListener");
    hook(store + "Condition$InternalListener", "awaitEvent");
  }

  private static void runKraftTestsInZooKeeperMode()
      throws NotFoundException, CannotCompileException {
    hook("kafka.utils.TestInfoUtils$", "isKRaft|isNewGroupCoordinatorEnabled");
    hook("kafka.test.annotation.Type$1", "invocationContexts");
    for (String test : List.of("HeartbeatRequestTest", "DescribeRequestsTest")) {
      edit("kafka.server.ConsumerGroup" + test)
          .replaceClassName(
              "kafka.test.junit.RaftClusterInvocationContext$RaftClusterInstance",
              "kafka.test.junit.ZkClusterInvocationContext$ZkClusterInstance");
    }
    ExprEditor filterLists =
        new ExprEditor() {
          @Override
          public void edit(MethodCall call) throws CannotCompileException {
            if (call.getMethodName().equals("getList")) {
              call.replace("$_ = standin.Hooks.withoutConsumerProtocol($1, $proceed($$));");
            }
          }
        };
    for (CtConstructor constructor : edit("kafka.server.KafkaConfig").getDeclaredConstructors()) {
      constructor.instrument(filterLists);
    }
  }

  /** Java's client derives SCRAM's key again for each login, which makes tests miss timeouts. */
  private static void cacheSaltedPasswords() throws NotFoundException, CannotCompileException {
    CtClass scram = edit("org.apache.kafka.common.security.scram.internals.ScramFormatter");
    scram.addField(CtField.make("static java.util.Map cache = new java.util.Hashtable();", scram));
    String key =
        "mac.getAlgorithm() + java.util.Arrays.toString($1) + java.util.Arrays.toString($2) + $3";
    CtMethod derive = scram.getDeclaredMethod("hi");
    derive.insertAfter("cache.put(" + key + ", $_);");
    derive.insertBefore(
        "{ Object hit = cache.get(" + key + "); if (hit != null) return ($r) hit; }");
  }

  private static CtClass edit(String className) throws NotFoundException {
    CtClass type = ClassPool.getDefault().get(className);
    changed.add(type);
    return type;
  }

  /** Makes the methods that match a pattern ask Hooks first. */
  private static void hook(String className, String methods)
      throws NotFoundException, CannotCompileException {
    CtClass type = edit(className);
    for (CtMethod method : type.getDeclaredMethods()) {
      if (method.getName().matches(methods) && (method.getModifiers() & AccessFlag.BRIDGE) == 0) {
        String self = Modifier.isStatic(method.getModifiers()) ? "null" : "$0";
        String result = method.getReturnType() == CtClass.voidType ? "" : "($r) result";
        method.insertBefore(askHooks(type.getSimpleName() + "." + method.getName(), self, result));
      }
    }
  }

  /** Returns source for Javassist, in which $0 is this, and $r the method's result type. */
  private static String askHooks(String name, String self, String result) {
    return String.format(
        "{ Object result = standin.Hooks.call(\"%s\", %s, $args);"
            + " if (result != standin.Hooks.PROCEED) return %s; }",
        name, self, result);
  }
}
