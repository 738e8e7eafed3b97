package load

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
)

// dial connects to a broker, with TLS and SASL if cfg has them. The connection never re-authenticates.
func dial(ctx context.Context, cfg Config, addr string) (*brokerConn, error) {
	connect := new(net.Dialer).DialContext
	if cfg.TLS != nil {
		connect = (&tls.Dialer{Config: cfg.TLS}).DialContext
	}
	sock, err := connect(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	conn := &brokerConn{sock: sock, reader: bufio.NewReaderSize(sock, readBufferBytes)}
	if cfg.SASL != nil {
		// Until dial returns, the end of ctx closes the connection and so interrupts the login.
		release := conn.closeOnCancel(ctx)
		defer release()
		if err := conn.authenticate(ctx, cfg.SASL, addr); err != nil {
			sock.Close()
			return nil, fmt.Errorf("authenticate to %s: %w", addr, err)
		}
	}
	return conn, nil
}

func (c *brokerConn) authenticate(ctx context.Context, mechanism sasl.Mechanism, addr string) error {
	resp, err := c.roundTrip(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism.Name()})
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.(*kmsg.SASLHandshakeResponse).ErrorCode); err != nil {
		return err
	}
	session, message, err := mechanism.Authenticate(ctx, addr)
	for done := false; !done && err == nil; {
		if resp, err = c.roundTrip(&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: message}); err != nil {
			return err
		}
		challenge := resp.(*kmsg.SASLAuthenticateResponse)
		if err := kerr.ErrorForCode(challenge.ErrorCode); err != nil {
			return err
		}
		done, message, err = session.Challenge(challenge.SASLAuthBytes)
	}
	return err
}
