package clusterfile

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/pawlbroker/pawl/internal/textfile"
)

const (
	minIterations, maxIterations = 4096, 16384 // Kafka's bounds
	maxPasswordBytes             = 4096
)

var mechanisms = map[string]kadm.ScramMechanism{"SCRAM-SHA-256": kadm.ScramSha256, "SCRAM-SHA-512": kadm.ScramSha512}

type credential struct {
	user      string
	mechanism kadm.ScramMechanism
}

// readPasswords resolves the references to passwords. Errors do not quote a reference, since a template may have
// put the password in its place.
func (s spec) readPasswords(dir string, getenv func(string) string) (err error) {
	for _, name := range keys(s.users) {
		u := s.users[name]
		switch {
		case u.passwordEnv != "":
			u.password = getenv(u.passwordEnv)
		case filepath.IsAbs(u.passwordFile):
			u.password, err = readPasswordFile(u.passwordFile)
		case u.passwordFile != "":
			u.password, err = readPasswordFile(filepath.Join(dir, u.passwordFile))
		default:
			continue
		}
		if pathErr, ok := errors.AsType[*os.PathError](err); ok {
			err = pathErr.Err
		}
		if err != nil {
			return fmt.Errorf("line %d: the password file of user %s: %w", u.line, name, err)
		}
		if u.password = textfile.FirstLine(u.password); u.password == "" {
			return fmt.Errorf("line %d: the password of user %s is unset or empty: check its variable or file", u.line, name)
		}
		s.users[name] = u
	}
	return nil
}

func readPasswordFile(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := readText(f, maxPasswordBytes)
	return string(text), err
}

// derive returns SaltedPassword and ServerKey of RFC 5802.
func derive(m kadm.ScramMechanism, password string, salt []byte, iterations int) (salted, serverKey []byte, err error) {
	hash := sha512.New
	if m == kadm.ScramSha256 {
		hash = sha256.New
	}
	salted, err = pbkdf2.Key(hash, password, salt, iterations, hash().Size())
	mac := hmac.New(hash, salted)
	mac.Write([]byte("Server Key"))
	return salted, mac.Sum(nil), err
}

// login authenticates at the listener that client uses.
func login(ctx context.Context, client *kgo.Client, m kadm.ScramMechanism, user, password string) error {
	auth := scram.Auth{User: user, Pass: password}
	mechanism := auth.AsSha512Mechanism()
	if m == kadm.ScramSha256 {
		mechanism = auth.AsSha256Mechanism()
	}
	probe, err := kgo.NewClient(
		kgo.SeedBrokers(client.OptValue(kgo.SeedBrokers).([]string)...), kgo.SASL(mechanism), kgo.DisableClientMetrics(),
		kgo.Dialer(client.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))),
	)
	if err != nil {
		return err
	}
	defer probe.Close()
	return probe.Ping(ctx)
}

// passwordDiffers compares a password with a user's keys or, if the broker does not reveal them, by logging in.
func (p *plan) passwordDiffers(name, password string) bool {
	existing := p.have.users[name].mechanisms
	compared := len(existing) == 0
	for _, m := range keys(existing) {
		if stored, ok := p.have.scramKeys[credential{name, m}]; ok {
			if _, key, err := derive(m, password, stored.Salt, existing[m]); err != nil || !hmac.Equal(key, stored.ServerKey) {
				return true
			}
			compared = true
			continue
		}
		switch err := p.cluster.login(m, name, password); {
		case err == nil:
			compared = true
		case errors.Is(err, kerr.SaslAuthenticationFailed):
			return true
		case !errors.Is(err, kerr.UnsupportedSaslMechanism) && !errors.Is(err, kerr.IllegalSaslState):
			p.reject(0, "log in as %s to compare the password: %w", name, err)
		}
	}
	if !compared {
		p.warnings = append(p.warnings, "the password of user "+name+" cannot be compared, since this listener lacks its SCRAM mechanism: to set it, apply with --reset-passwords")
	}
	return false
}

func (p *plan) planUser(name string) {
	have, want := p.have.users[name].mechanisms, p.want.users[name]
	if has(p.want.users, name) && want.mechanisms == nil {
		if want.mechanisms = have; have == nil {
			want.mechanisms = map[kadm.ScramMechanism]int{kadm.ScramSha256: minIterations, kadm.ScramSha512: minIterations}
		}
	}
	newPassword := want.password != "" && (p.resetPasswords || p.passwordDiffers(name, want.password))
	for _, m := range keys(have, want.mechanisms) {
		c := change{Action: remove, Resource: "user " + name, Detail: m.String(), line: want.line}
		iterations := cmp.Or(want.mechanisms[m], have[m])
		switch {
		case !has(want.mechanisms, m) && p.prunes(c):
			if "User:"+name == p.principal {
				p.reject(0, "--prune would remove the %s credential of %s, as whom you are logged in: add it to the file", m, name)
			}
			req := &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: name, Mechanism: int8(m)}}}
			p.addAccessStep(func() error { return p.cluster.controller.AlterCredential(req) }, c)
			continue
		case !has(have, m):
			c.Action = add
		case newPassword: // also for a kept extra, with which the old password would still log in
			c.Action, c.Detail = alter, c.Detail+" password"
		case iterations != have[m]:
			c.Action, c.Detail = alter, fmt.Sprintf("%s iterations %d -> %d", m, have[m], iterations)
		default:
			continue
		}
		if want.password == "" {
			p.reject(want.line, "user %s needs a password for %s: add password: {env: VARIABLE} or {file: PATH}", name, m)
			return
		}
		p.addAccessStep(func() error { return p.cluster.setPassword(credential{name, m}, want.password, iterations) }, c)
	}
}

func (c *cluster) setPassword(of credential, password string, iterations int) error {
	salt := []byte(rand.Text())
	salted, _, err := derive(of.mechanism, password, salt, iterations)
	if err != nil {
		return err
	}
	return c.controller.AlterCredential(&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
		{Name: of.user, Mechanism: int8(of.mechanism), Iterations: int32(iterations), Salt: salt, SaltedPassword: salted},
	}})
}
