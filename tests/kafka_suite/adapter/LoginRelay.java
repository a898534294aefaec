package adapter;

import java.io.Closeable;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;

/**
 * Accepts plaintext connections, and relays each to a SASL listener as a fixed user.
 *
 * <p>Kafka's authorization tests give the clients of a plaintext listener their principal with a Java class. Blumfeld
 * cannot load that class, so the relay gives them the same principal.
 */
final class LoginRelay implements Closeable {
    private interface IoTask {
        void run() throws IOException;
    }

    private final ServerSocket server;
    private final int brokerPort;
    private final String user;

    LoginRelay(int port, int brokerPort, String user) throws IOException {
        this.server = new ServerSocket(port, 50, InetAddress.getLoopbackAddress());
        this.brokerPort = brokerPort;
        this.user = user;
        inBackground(this::acceptUntilClosed);
    }

    @Override
    public void close() throws IOException {
        server.close();
    }

    private void acceptUntilClosed() throws IOException {
        while (true) {
            Socket client = server.accept();
            inBackground(() -> relay(client));
        }
    }

    private void relay(Socket client) throws IOException {
        try (client; BrokerConnection broker = new BrokerConnection(brokerPort, user)) {
            client.setTcpNoDelay(true);
            broker.socket.setSoTimeout(0);
            inBackground(() -> {
                try (broker) {
                    client.getInputStream().transferTo(broker.socket.getOutputStream());
                }
            });
            broker.socket.getInputStream().transferTo(client.getOutputStream());
        }
    }

    private static void inBackground(IoTask task) {
        Thread thread = new Thread(() -> {
            try {
                task.run();
            } catch (IOException closed) {
                // A closed socket is the normal end of each task.
            }
        }, "adapter-relay");
        thread.setDaemon(true);
        thread.start();
    }
}
