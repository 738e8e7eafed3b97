package adapter;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.apache.kerby.kerberos.kerb.KrbException;
import org.apache.kerby.kerberos.kerb.server.KdcConfigKey;
import org.apache.kerby.kerberos.kerb.server.SimpleKdcServer;

/** A worker's Kerberos server, on loopback. It replaces Kafka's MiniKdc, which builds an LDAP server for each case. */
public final class Kdc {
    static final String CONFIG_PROPERTY = "java.security.krb5.conf";
    private static final String REALM = "EXAMPLE.COM";
    private static SimpleKdcServer server;

    private Kdc() {}

    /** Gives the principals new keys, and writes those to the keytab. The first call starts the server. */
    public static synchronized void createPrincipals(File keytab, List<String> names) throws IOException, KrbException {
        if (server == null) {
            server = start();
        }
        Files.deleteIfExists(keytab.toPath());
        for (String name : names) {
            String principal = name + "@" + REALM;
            if (server.getKadmin().getPrincipal(principal) != null) {
                server.deletePrincipal(principal);
            }
            server.createPrincipal(principal);
            server.exportPrincipal(principal, keytab);
        }
    }

    private static SimpleKdcServer start() throws IOException, KrbException {
        Path directory = Files.createTempDirectory("kdc");
        int port = Listeners.nextPort();
        var kdc = new SimpleKdcServer();
        kdc.setWorkDir(directory.toFile());
        kdc.setKdcRealm(REALM);
        kdc.setKdcHost("127.0.0.1");
        kdc.setAllowUdp(false);
        kdc.setKdcTcpPort(port);
        kdc.getKdcConfig().setBoolean(KdcConfigKey.PREAUTH_REQUIRED, false);
        kdc.init();
        kdc.start();
        Path config = Files.writeString(directory.resolve("clients.conf"), """
            [libdefaults]
            default_realm = %1$s
            udp_preference_limit = 1
            dns_lookup_kdc = false
            dns_lookup_realm = false
            dns_canonicalize_hostname = false
            [realms]
            %1$s = {
              kdc = 127.0.0.1:%2$d
            }
            """.formatted(REALM, port));
        System.setProperty(CONFIG_PROPERTY, config.toString());
        reloadConfig();
        return kdc;
    }

    /** An earlier test may have made the JDK load an empty configuration. */
    private static void reloadConfig() {
        try {
            Class.forName("sun.security.krb5.Config").getMethod("refresh").invoke(null);
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException("cannot reload krb5.conf", e);
        }
    }
}
