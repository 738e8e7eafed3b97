package protocol

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use DecodeStrict.
func Strict(data []byte, into any) error { return DecodeStrict(data, into) }
