package suites

import (
	"github.com/twmb/franz-go/pkg/kmsg"
	"slices"

	d "github.com/pawlbroker/pawl/workloads/internal/conformance/differential"
)

func init() {
	register(d.Suite{Name: "scram-credentials", Weight: 2, Run: administerCredentials, Rules: []d.Rule{
		// pawl rejects a user's credential if its salt is empty or above 255 bytes, or its salted password
		// is empty.
		{Name: "scram-limits", Field: "AlterUserSCRAMCredentials.Results.ErrorCode", Pawl: "UNACCEPTABLE_CREDENTIAL", Diverges: true, When: func(diff d.Difference) bool {
			return slices.ContainsFunc(diff.Request.(*kmsg.AlterUserSCRAMCredentialsRequest).Upsertions, func(u kmsg.AlterUserSCRAMCredentialsRequestUpsertion) bool {
				return u.Name == diff.Keys[0] && (len(u.Salt) == 0 || len(u.Salt) > 255 || len(u.SaltedPassword) == 0)
			})
		}},
	}})
	register(d.Suite{Name: "sasl", Weight: 1, Run: authenticate})
}

// administerCredentials alters and describes SCRAM credentials. Mechanism 1 is SCRAM-SHA-256, and 2 is
// SCRAM-SHA-512.
func administerCredentials(s *d.Sequence) {
	users := []string{s.Name("a"), s.Name("b"), s.Name("c=,é")}
	user := func() string { return d.Mostly(s, d.Pick(s, users...), "") }
	mechanism := func() int8 { return d.Mostly(s, d.Pick[int8](s, 1, 2), 0, 3, -1) }
	s.Cleanup(func() {
		for mechanism := range int8(2) {
			req := &kmsg.AlterUserSCRAMCredentialsRequest{}
			for _, user := range users {
				req.Deletions = append(req.Deletions, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: user, Mechanism: mechanism + 1})
			}
			s.SendUncompared(req)
		}
	})
	for range 60 {
		if s.Chance(50) {
			req := d.New[kmsg.DescribeUserSCRAMCredentialsRequest](s)
			if s.Chance(80) {
				req.Users = d.RandomSlice(s, 0, 3, func() kmsg.DescribeUserSCRAMCredentialsRequestUser {
					return kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: user()}
				})
			}
			s.Send(req)
			continue
		}
		req := d.New[kmsg.AlterUserSCRAMCredentialsRequest](s)
		req.Deletions = d.RandomSlice(s, 0, d.Mostly(s, 1, 2), func() kmsg.AlterUserSCRAMCredentialsRequestDeletion {
			return kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: user(), Mechanism: mechanism()}
		})
		req.Upsertions = d.RandomSlice(s, 0, 2, func() kmsg.AlterUserSCRAMCredentialsRequestUpsertion {
			m := mechanism()
			// Kafka allows 4096 to 16384 iterations. A salted password has 32 bytes with SHA-256, and 64
			// with SHA-512.
			return kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
				Name:           user(),
				Mechanism:      m,
				Iterations:     d.Mostly(s, d.Pick[int32](s, 4096, 16384), 4095, 16385, 0, -1),
				Salt:           make([]byte, d.Mostly(s, 16, 0, 1, 255, 256)),
				SaltedPassword: make([]byte, d.Mostly(s, 32*max(int(m), 1), 0, 20)),
			}
		})
		s.Send(req)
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
		req.SASLAuthBytes = []byte(d.Pick(s, valid, valid, plainUser+valid, d.Pick(s, "other"+valid, valid+"x", valid+"\x00", "", "\x00\x00", "\x00unknown\x00x", "n,,n=unknown")))
		// After a successful login, sometimes repeat it or start a new handshake.
		resp := s.Send(req).(*kmsg.SASLAuthenticateResponse)
		if resp.ErrorCode == 0 && s.Chance(30) {
			s.Send(d.Pick[kmsg.Request](s, req, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: d.Pick(s, "PLAIN", "SCRAM-SHA-256")}))
		}
	}
}
