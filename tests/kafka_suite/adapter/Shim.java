package adapter;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Proxy;
import java.lang.reflect.Type;
import java.util.Optional;
import javassist.util.proxy.ProxyFactory;
import javassist.util.proxy.ProxyObject;
import org.objenesis.ObjenesisHelper;

/**
 * Answers method calls in place of an object inside Kafka's server, such as its {@code MetadataCache}.
 *
 * <p>Tests read these objects mostly to wait for something. A shim handles the methods whose result a client can get
 * with a request. A call of any other method makes the test "not applicable".
 */
@FunctionalInterface
interface Shim {
    /** The answer to a method that the shim does not handle. */
    Object UNSUPPORTED = new Object();

    /** Returns the method's result, a further shim, an {@code Optional} of either, or {@link #UNSUPPORTED}. */
    Object answer(String method, Object[] args) throws Exception;

    /** Returns a shim with one method, whose result is constant. */
    static Shim of(String method, Object result) {
        return (called, args) -> called.equals(method) ? result : UNSUPPORTED;
    }

    /** Returns an instance of a class or an interface whose methods call this shim. No constructor runs. */
    default <T> T as(Class<T> type) {
        InvocationHandler handler = (self, method, args) -> switch (method.getName()) {
            case "toString" -> "shim for " + type.getSimpleName();
            case "hashCode" -> System.identityHashCode(self);
            case "equals" -> self == args[0];
            default -> {
                // Scala compiles a default argument to a method. The boolean ones that tests use are all false.
                if (method.getName().contains("$default$") && method.getReturnType() == boolean.class) {
                    yield false;
                }
                String caller = type.getSimpleName() + "." + method.getName();
                yield convert(answer(method.getName(), args), method.getGenericReturnType(), caller);
            }
        };
        if (type.isInterface()) {
            return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, handler));
        }
        ProxyFactory factory = new ProxyFactory();
        factory.setSuperclass(type);
        factory.setFilter(method -> !method.getName().equals("finalize"));
        var instance = (ProxyObject) ObjenesisHelper.newInstance(factory.createClass());
        instance.setHandler((self, method, original, args) -> handler.invoke(self, method, args));
        return type.cast(instance);
    }

    /** Gives a shim's answer the result type of the method {@code caller}. */
    static Object convert(Object answer, Type resultType, String caller) {
        if (answer == UNSUPPORTED) {
            throw RunningTest.notApplicable("uses " + caller);
        }
        Class<?> rawType = resultType instanceof Class<?> plain ? plain : Object.class;
        Type elementType = Object.class;
        if (resultType instanceof ParameterizedType generic) {
            rawType = (Class<?>) generic.getRawType();
            elementType = generic.getActualTypeArguments()[0];
        }
        if (answer instanceof Optional<?> optional) {
            Object element = convert(optional.orElse(null), elementType, caller);
            return rawType == scala.Option.class ? scala.Option.apply(element) : Optional.ofNullable(element);
        }
        return answer instanceof Shim shim ? shim.as(rawType) : answer;
    }
}
