package standin;

import static scala.jdk.javaapi.CollectionConverters.asScala;

import java.lang.reflect.Field;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import javassist.util.proxy.Proxy;
import javassist.util.proxy.ProxyFactory;
import org.objenesis.ObjenesisHelper;
import scala.collection.immutable.Seq;

/**
 * Makes the objects that tests read inside a broker. A view has the type of Apache's object. It
 * passes each call to the public method of the same name of one of our objects, which may leave out
 * the last parameters. If there is no such method, the test does not apply.
 */
final class View {
  private static final Map<Class<?>, Class<?>> proxies = new ConcurrentHashMap<>();

  private View() {}

  static <T> T of(Class<T> type, Object answers) {
    // No constructor runs: it would need the rest of Apache's broker.
    Object view = ObjenesisHelper.newInstance(proxies.computeIfAbsent(type, View::proxyClass));
    ((Proxy) view)
        .setHandler(
            (self, method, original, args) ->
                method.getName().equals("equals")
                    ? self == args[0]
                    : call(type, answers, method.getName(), args));
    return type.cast(view);
  }

  private static Class<?> proxyClass(Class<?> type) {
    ProxyFactory factory = new ProxyFactory();
    if (type.isInterface()) {
      factory.setInterfaces(new Class<?>[] {type});
    } else {
      factory.setSuperclass(type);
    }
    // Scala's default arguments are methods, which keep their code.
    factory.setFilter(
        method ->
            method.getDeclaringClass() != Object.class && !method.getName().contains("$default$"));
    return factory.createClass();
  }

  static Object call(Class<?> type, Object answers, String name, Object[] args) throws Throwable {
    for (Method method : answers.getClass().getMethods()) {
      if (method.getName().equals(name) && method.getParameterCount() <= args.length) {
        try {
          return method.invoke(answers, Arrays.copyOf(args, method.getParameterCount()));
        } catch (InvocationTargetException e) {
          throw e.getCause();
        }
      }
    }
    throw Attempt.needs(type.getSimpleName() + "." + name);
  }

  /** Reads a private field of one of Apache's objects. */
  static Object field(Object owner, String name) {
    try {
      Field field = owner.getClass().getDeclaredField(name);
      field.setAccessible(true);
      return field.get(owner);
    } catch (ReflectiveOperationException e) {
      throw Attempt.needs("a subclass of " + owner.getClass().getSuperclass().getSimpleName());
    }
  }

  /** Collects a stream for Scala. */
  static <T> Seq<T> seq(Stream<T> elements) {
    return asScala(elements.toList()).toList();
  }
}
