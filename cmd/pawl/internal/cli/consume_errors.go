package cli

// This file decides which errors of its client end `pawl consume`. franz-go retries nearly all of them, but some will
// never pass without an operator.

import (
	"crypto/tls"
	"errors"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/broker/server/security"
)

// rejoinErrors are the errors that Kafka does not call retriable, but after which a member can join again.
var rejoinErrors = []int16{
	kerr.UnknownMemberID.Code, kerr.IllegalGeneration.Code, kerr.RebalanceInProgress.Code, kerr.FencedMemberEpoch.Code,
	kerr.StaleMemberEpoch.Code, kerr.GroupIDNotFound.Code, kerr.UnknownServerError.Code,
	kerr.SaslAuthenticationFailed.Code, // loginHook ends the command if it lasts
}

// isGroupRejection reports whether a coordinator will go on rejecting a member's request, as for a missing ACL.
func isGroupRejection(err error) bool {
	code, ok := errors.AsType[*kerr.Error](err)
	return ok && !code.Retriable && !slices.Contains(rejoinErrors, code.Code) || franz.IsUnsupported(err)
}

// isLoginError reports whether an error is one that loginHook reports, and ends the command for if it lasts.
func isLoginError(err error) bool {
	return errors.Is(err, kerr.SaslAuthenticationFailed) || errors.Is(err, security.ErrTokenEndpoint)
}

// isRetried reports whether the client can recover from an error of a poll.
func isRetried(e kgo.FetchError) bool {
	if e.Topic == "" { // a whole request has failed
		return e.Partition < 0 || !isGroupRejection(e.Err)
	}
	// A failed connection is reported for each partition whose offset was being looked up.
	return isLoginError(e.Err) || errors.As(e.Err, new(*kgo.ErrFirstReadEOF)) || errors.As(e.Err, new(*net.OpError)) ||
		errors.As(e.Err, new(*tls.CertificateVerificationError))
}
