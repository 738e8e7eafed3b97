package software.amazon.msk.auth.iam.internals; // the generator is private to it

import software.amazon.awssdk.auth.credentials.AwsBasicCredentials;
import software.amazon.awssdk.auth.credentials.AwsCredentials;
import software.amazon.awssdk.auth.credentials.AwsSessionCredentials;

/** Prints the login message for a host, an access key id, a secret key and a session token, which may be empty. */
public class Sign {
    public static void main(String[] args) throws Exception {
        AwsCredentials keys = args[3].isEmpty() ? AwsBasicCredentials.create(args[1], args[2]) : AwsSessionCredentials.create(args[1], args[2], args[3]);
        String message;
        do { // the library reads the clock twice, and shortens the lifetime by the time in between
            message = new String(new AWS4SignedPayloadGenerator().signedPayload(AuthenticationRequestParams.create(args[0], keys, "pawl")));
        } while (!message.contains("\"900\""));
        System.out.println(message);
    }
}
