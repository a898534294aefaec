package adapter;

import java.io.IOException;
import java.nio.file.Path;
import java.util.List;

/** Starts Blumfeld processes through node_launcher.py. */
final class NodeLauncher {
    private static Process launcher;

    private NodeLauncher() { }

    static synchronized void start(List<String> command) throws IOException {
        launcher = new ProcessBuilder(command).redirectError(ProcessBuilder.Redirect.INHERIT).start();
    }

    /** Returns the node's process, or null if it has already exited. */
    static synchronized ProcessHandle launch(Path propertiesFile, Path log) throws IOException {
        launcher.outputWriter().append(propertiesFile + "\t" + log + "\n").flush();
        String pid = launcher.inputReader().readLine();
        if (pid == null) {
            throw new IOException("node_launcher.py has exited; see the worker's log");
        }
        return ProcessHandle.of(Long.parseLong(pid)).orElse(null);
    }
}
