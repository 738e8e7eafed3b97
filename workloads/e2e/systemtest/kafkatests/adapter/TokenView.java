package adapter;

import java.util.Collection;
import org.apache.kafka.common.message.DescribeDelegationTokenResponseData;
import org.apache.kafka.common.requests.DescribeDelegationTokenRequest;
import org.apache.kafka.common.requests.DescribeDelegationTokenResponse;
import org.apache.kafka.common.security.token.delegation.DelegationToken;
import org.apache.kafka.common.security.token.delegation.TokenInformation;

/** Stands in for a broker's cache of delegation tokens, with DescribeDelegationToken requests. */
record TokenView(Node node) {
    Collection<TokenInformation> tokens() {
        var data = (DescribeDelegationTokenResponseData) node.send(new DescribeDelegationTokenRequest.Builder(null));
        var response = new DescribeDelegationTokenResponse(data);
        response.error().maybeThrow();
        return response.tokens().stream().map(DelegationToken::tokenInfo).toList();
    }
}
