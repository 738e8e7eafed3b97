package wire

import "errors"

// Errors of cluster administration.
var (
	// ErrLogDirNotFound means that a path is not the broker's data directory.
	ErrLogDirNotFound = errors.New("log directory not found")
	// ErrTokensDisabled means that the broker issues no delegation tokens.
	ErrTokensDisabled = errors.New("delegation tokens are not enabled")
	// ErrTokenRequestNotAllowed means that a delegation token request is unauthenticated.
	ErrTokenRequestNotAllowed = errors.New("delegation token requests need an authenticated connection")
	// ErrRebootstrapRequired means that the client expected another node or cluster at this address.
	ErrRebootstrapRequired = errors.New("the client must bootstrap again")
	// ErrControllerNotRegistered means that a node id is not that of a dedicated controller.
	ErrControllerNotRegistered = errors.New("controller id not registered")
)
