//go:build !unix

package vfs

import "errors"

// errQuota stands in for EDQUOT, which these systems lack. No call returns it.
var errQuota = errors.New("quota exceeded")
