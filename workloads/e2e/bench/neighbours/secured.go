//go:build linux

package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/xdg-go/scram"

	"github.com/pawlbroker/pawl/broker/server/franz"
)

const password = "secret"

// securedSettings add SCRAM to the listener named SSL.
var securedSettings = []string{
	"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SASL_SSL,CONTROLLER:PLAINTEXT", "sasl.enabled.mechanisms=SCRAM-SHA-512",
	"listener.name.ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
}

func (r *row) createUser(ctx context.Context) error {
	user := kadm.UpsertSCRAM{User: neighbourID, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}
	responses, err := r.admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{user})
	return cmp.Or(err, responses.Error())
}

// reconnectSecured has all clients log in to the first node, a millisecond apart, three times. They try again after a failure.
func (r *row) reconnectSecured(ctx context.Context) error {
	user, err := scram.SHA512.NewClient(neighbourID, password, "") // hashes the password only once
	for round := 0; round < 3 && err == nil; round++ {
		err = parallel(ctx, r.size, func(ctx context.Context, i int) error {
			franz.Sleep(ctx, time.Duration(i)*time.Millisecond) // or their key generation would stall the bystander in this process
			return retry(ctx, pollInterval, func() error { return r.logIn(ctx, user.NewConversation()) })
		})
	}
	return err
}

// logIn leaves its connection open until ctx ends.
func (r *row) logIn(ctx context.Context, login *scram.ClientConversation) error {
	c, err := dial(ctx, r.Nodes[0].TLSAddr, neighbourID)
	if err != nil {
		return err
	}
	c.Conn = tls.Client(c.Conn, r.clientTLS)
	c.in.Reset(c.Conn)
	if _, err := c.pipeline(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "SCRAM-SHA-512"}); err != nil {
		return err
	}
	for challenge := ""; ; {
		message, err := login.Step(challenge)
		if err != nil || login.Done() {
			return err
		}
		resp, err := call[*kmsg.SASLAuthenticateResponse](c, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte(message)})
		if err != nil {
			return err
		}
		challenge = string(resp.SASLAuthBytes)
	}
}
