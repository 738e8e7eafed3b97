package security

// This file has what clients need to log in to hosted Kafkas.

import (
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/aws"
)

// AWSMechanism is the SASL mechanism of Amazon MSK. Only clients have it.
const AWSMechanism = "AWS_MSK_IAM"

// noAWSKeys is the Host.AWSKeys of a client that is only checked.
func noAWSKeys(context.Context) (id, secret, sessionToken string, err error) {
	return "", "", "", errors.New("no AWS credentials")
}

func (h Host) newAWSMechanism(s settings) (sasl.Mechanism, error) {
	if h.AWSKeys == nil {
		return nil, s.errorf("sasl.mechanism", "%s logs in with the broker's own AWS credentials, which needs %s=true on every broker", AWSMechanism, LinkAWSKey)
	}
	options, err := s.jaasOptions()
	if err != nil {
		return nil, err
	}
	for _, name := range []string{"awsProfileName", "awsRoleArn"} {
		if options[name] != "" { // without it, the login would be that of another identity
			return nil, s.errorf("sasl.jaas.config", "%s is not supported: select the credentials in the environment, such as with AWS_PROFILE", name)
		}
	}
	return aws.ManagedStreamingIAM(func(ctx context.Context) (auth aws.Auth, err error) {
		auth.UserAgent = "pawl"
		auth.AccessKey, auth.SecretKey, auth.SessionToken, err = h.AWSKeys(ctx)
		return auth, err
	}), nil
}

// saslExtension matches NAME=VALUE as in RFC 7628, section 3.1.
var saslExtension = regexp.MustCompile(`^[A-Za-z]+=[\x21-\x7e \t\r\n]+$`)

// saslExtensions returns those of OAUTHBEARER (KIP-342), from the JAAS options extension_NAME and librdkafka's list.
func saslExtensions(s settings, options Properties) (map[string]string, error) {
	key, pairs := "sasl.oauthbearer.extensions", s.getList("sasl.oauthbearer.extensions")
	for _, option := range slices.Sorted(maps.Keys(options)) {
		if name, ok := strings.CutPrefix(option, "extension_"); ok {
			key, pairs = "sasl.jaas.config", append(pairs, name+"="+options[option])
		}
	}
	extensions := map[string]string{}
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		if !saslExtension.MatchString(pair) || name == "auth" {
			return nil, s.errorf(key, "a SASL extension needs a name of letters other than auth, and a value of printable ASCII")
		}
		extensions[name] = value
	}
	return extensions, nil
}
