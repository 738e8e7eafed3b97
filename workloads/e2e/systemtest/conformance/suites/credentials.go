package suites

import (
	"github.com/twmb/franz-go/pkg/kmsg"
	"slices"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// These suites send the same requests for SCRAM credentials and SASL logins to Kafka and pawl, and compare the
// responses. A Rule allows a known difference; with Diverges, that difference ends the sequence of requests.
// d.Mostly returns its first value nine times in ten, and otherwise one of the others.

func init() {
	register(d.Suite{Name: "scram-credentials", Weight: 2, Run: administerCredentials, Rules: []d.Rule{
		{Name: "scram-limits", Field: "AlterUserSCRAMCredentials.Results.ErrorCode", Pawl: "UNACCEPTABLE_CREDENTIAL",
			Diverges: true, When: breaksSCRAMLimits},
	}})
	register(d.Suite{Name: "sasl", Weight: 1, Run: authenticate})
}

// breaksSCRAMLimits matches the result for a user whose new credential has a size that pawl rejects. diff.Keys[0] is
// the name of the user whose results differ.
func breaksSCRAMLimits(diff d.Difference) bool {
	upsertions := diff.Request.(*kmsg.AlterUserSCRAMCredentialsRequest).Upsertions
	return slices.ContainsFunc(upsertions, func(u kmsg.AlterUserSCRAMCredentialsRequestUpsertion) bool {
		return u.Name == diff.Keys[0] && (len(u.Salt) == 0 || len(u.Salt) > 255 || len(u.SaltedPassword) == 0)
	})
}

// The SCRAM mechanisms.
const (
	scramSHA256 int8 = 1
	scramSHA512 int8 = 2
)

// credentialAdmin sends valid and invalid requests for the SCRAM credentials of a few users.
type credentialAdmin struct {
	*d.Sequence
	users []string
}

func administerCredentials(s *d.Sequence) {
	a := credentialAdmin{s, []string{s.Name("a"), s.Name("b"), s.Name("c=,é")}}
	s.Cleanup(a.deleteAll)
	for range 60 {
		if s.Chance(50) {
			a.describe()
		} else {
			a.alter()
		}
	}
}

func (a credentialAdmin) randomUser() string {
	return d.Mostly(a.Sequence, d.Pick(a.Sequence, a.users...), "")
}

func (a credentialAdmin) randomMechanism() int8 {
	return d.Mostly(a.Sequence, d.Pick(a.Sequence, scramSHA256, scramSHA512), 0, 3, -1)
}

func (a credentialAdmin) describe() {
	s := a.Sequence
	req := d.New[kmsg.DescribeUserSCRAMCredentialsRequest](s)
	if s.Chance(80) {
		req.Users = d.RandomSlice(s, 0, 3, func() kmsg.DescribeUserSCRAMCredentialsRequestUser {
			return kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: a.randomUser()}
		})
	}
	s.Send(req)
}

func (a credentialAdmin) alter() {
	s := a.Sequence
	req := d.New[kmsg.AlterUserSCRAMCredentialsRequest](s)
	req.Deletions = d.RandomSlice(s, 0, d.Mostly(s, 1, 2), func() kmsg.AlterUserSCRAMCredentialsRequestDeletion {
		return kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: a.randomUser(), Mechanism: a.randomMechanism()}
	})
	req.Upsertions = d.RandomSlice(s, 0, 2, func() kmsg.AlterUserSCRAMCredentialsRequestUpsertion {
		mechanism := a.randomMechanism()
		hashBytes := 32 * max(int(mechanism), 1) // 32 with SHA-256, and 64 with SHA-512
		// Kafka allows 4096 to 16384 iterations.
		return kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name:           a.randomUser(),
			Mechanism:      mechanism,
			Iterations:     d.Mostly(s, d.Pick[int32](s, 4096, 16384), 4095, 16385, 0, -1),
			Salt:           make([]byte, d.Mostly(s, 16, 0, 1, 255, 256)),
			SaltedPassword: make([]byte, d.Mostly(s, hashBytes, 0, 20)),
		}
	})
	s.Send(req)
}

func (a credentialAdmin) deleteAll() {
	for _, mechanism := range []int8{scramSHA256, scramSHA512} {
		req := &kmsg.AlterUserSCRAMCredentialsRequest{}
		for _, user := range a.users {
			req.Deletions = append(req.Deletions, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: user, Mechanism: mechanism})
		}
		a.SendUncompared(req)
	}
}

// authenticate opens connections and sends SASL requests, in and out of order.
func authenticate(s *d.Sequence) {
	for range 20 {
		s.Connect(d.Mostly(s, d.SASL, d.Plaintext))
		if s.Chance(90) {
			handshake := d.New[kmsg.SASLHandshakeRequest](s)
			handshake.Mechanism = d.Mostly(s, "PLAIN", "plain", "", "GSSAPI", "OAUTHBEARER", "SCRAM-SHA-256", "SCRAM-SHA-512")
			if resp := s.Send(handshake).(*kmsg.SASLHandshakeResponse); resp.ErrorCode != 0 || handshake.Version == 0 {
				continue // after version 0, tokens are not framed as requests
			}
		}
		req := d.New[kmsg.SASLAuthenticateRequest](s)
		// A PLAIN token is the optional authorization id, the user and the password, separated by NUL (RFC
		// 4616). The last of the invalid tokens below is an incomplete SCRAM message.
		valid := "\x00" + plainUser + "\x00" + plainPassword
		invalid := d.Pick(s, "other"+valid, valid+"x", valid+"\x00", "", "\x00\x00", "\x00unknown\x00x", "n,,n=unknown")
		req.SASLAuthBytes = []byte(d.Pick(s, valid, valid, plainUser+valid, invalid))
		// After a successful login, sometimes repeat it or start a new handshake.
		resp := s.Send(req).(*kmsg.SASLAuthenticateResponse)
		if resp.ErrorCode == 0 && s.Chance(30) {
			s.Send(d.Pick[kmsg.Request](s, req, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: d.Pick(s, "PLAIN", "SCRAM-SHA-256")}))
		}
	}
}
