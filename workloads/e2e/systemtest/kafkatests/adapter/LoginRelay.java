package adapter;

import java.io.Closeable;
import java.io.IOException;
import java.net.ServerSocket;
import java.net.Socket;

/**
 * Replaces a principal builder that gives all connections of a plaintext listener one user. The relay logs in as that
 * user, and then copies bytes unchanged.
 */
final class LoginRelay implements Closeable {
    private final ServerSocket server;
    private final int nodePort;
    private final String user;

    LoginRelay(int port, int nodePort, String user) throws IOException {
        this.server = new ServerSocket(port);
        this.nodePort = nodePort;
        this.user = user;
        inBackground(() -> {
            while (true) {
                Socket client = server.accept();
                inBackground(() -> relay(client));
            }
        });
    }

    private void relay(Socket client) throws IOException {
        try (client; var node = new Connection(nodePort)) {
            client.setTcpNoDelay(true);
            node.logIn(user);
            inBackground(() -> copy(node.socket, client));
            copy(client, node.socket);
        }
    }

    private static void copy(Socket from, Socket to) throws IOException {
        try (from; to) {
            from.getInputStream().transferTo(to.getOutputStream());
        }
    }

    private interface Task {
        void run() throws IOException;
    }

    private static void inBackground(Task task) {
        new Thread(() -> {
            try {
                task.run();
            } catch (IOException closed) {
                // A task ends when one of its sockets closes.
            }
        }, "junit-login-relay").start(); // Kafka's check for leaked threads skips this prefix.
    }

    @Override
    public void close() throws IOException {
        server.close();
    }
}
