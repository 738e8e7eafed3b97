package adapter;

import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.security.NoSuchAlgorithmException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;

/** Reuses short keys in rotation. Kafka's test kit generates a pair for every cluster, even without TLS. */
public final class KeyPool {
    private static final int SIZE = 16;
    private static final List<KeyPair> PAIRS = new ArrayList<>();

    private KeyPool() {}

    public static synchronized KeyPair nextRsa() throws NoSuchAlgorithmException {
        if (PAIRS.size() < SIZE) {
            var generator = KeyPairGenerator.getInstance("RSA");
            generator.initialize(1024);
            PAIRS.add(generator.generateKeyPair());
        }
        Collections.rotate(PAIRS, 1);
        return PAIRS.get(0);
    }
}
