import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.common.utils.Exit;

/** Runs programs one at a time in one JVM, because most take less time than JVM startup; see jvm.py. */
public final class Mains {
    private static final int TIMEOUT_S = 120;
    private static final int TIMED_OUT = 124;
    private static final ObjectMapper JSON = new ObjectMapper();

    /** The environment variables for the running program. */
    static Map<String, String> variables = System.getenv();

    private static final Output OUTPUT = new Output();
    private static final Output ERRORS = new Output();
    private static volatile CompletableFuture<Integer> ending = new CompletableFuture<>();

    public static void main(String[] args) throws Exception {
        var responses = System.out;
        var requests = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        System.setOut(new PrintStream(OUTPUT, true, StandardCharsets.UTF_8));
        System.setErr(new PrintStream(ERRORS, true, StandardCharsets.UTF_8));
        // A program that tries to exit reports its exit code and blocks, so that the JVM keeps running.
        Exit.setExitProcedure((code, message) -> end(code));
        Exit.setHaltProcedure((code, message) -> end(code));
        Exit.setShutdownHookAdder((name, hook) -> { });
        for (String line = requests.readLine(); line != null; line = requests.readLine()) {
            JsonNode request = JSON.readTree(line);
            int code = run(request);
            responses.println(JSON.writeValueAsString(
                Map.of("code", code, "output", OUTPUT.take(), "errors", ERRORS.take())));
        }
        Runtime.getRuntime().halt(0);
    }

    private static int run(JsonNode request) throws Exception {
        ending = new CompletableFuture<>();
        variables = JSON.convertValue(request.get("variables"), Map.class);
        System.setIn(new ByteArrayInputStream(request.get("input").binaryValue()));
        String[] arguments = JSON.convertValue(request.get("arguments"), String[].class);
        var main = Class.forName(request.get("name").asText()).getMethod("main", String[].class);
        var program = new Thread(() -> {
            try {
                main.invoke(null, (Object) arguments);
                ending.complete(0);
            } catch (ReflectiveOperationException error) {
                error.getCause().printStackTrace();
                ending.complete(1);
            }
        });
        program.setDaemon(true);
        program.start();
        return ending.completeOnTimeout(TIMED_OUT, TIMEOUT_S, TimeUnit.SECONDS).get();
    }

    private static void end(int code) {
        ending.complete(code);
        while (true) {
            LockSupport.park();
        }
    }

    /** Collects output until it is taken. */
    private static final class Output extends OutputStream {
        private final ByteArrayOutputStream written = new ByteArrayOutputStream();

        @Override
        public synchronized void write(int value) {
            written.write(value);
        }

        @Override
        public synchronized void write(byte[] bytes, int start, int size) {
            written.write(bytes, start, size);
        }

        synchronized byte[] take() {
            byte[] bytes = written.toByteArray();
            written.reset();
            return bytes;
        }
    }
}
