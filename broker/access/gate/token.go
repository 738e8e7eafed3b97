package gate

import (
	"errors"
	"time"
)

// maxTokenSession keeps the session of a token that practically never expires from overflowing a clock.
const maxTokenSession = 365 * 24 * time.Hour

// TokenLogin returns the login of a delegation token that has this much time left, or an error if that is negative.
func TokenLogin(owner string, remainingMillis int64) (Login, error) {
	if remainingMillis < 0 {
		return Login{}, errors.New("the delegation token has expired")
	}
	millis := min(max(remainingMillis, 1), maxTokenSession.Milliseconds())
	return Login{Principal: owner, Lifetime: time.Duration(millis) * time.Millisecond}, nil
}
