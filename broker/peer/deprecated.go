package peer

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use Client.
type Carrier = Client

// Deprecated: Use UnresponsiveTimeout.
const Silence = UnresponsiveTimeout

// Deprecated: Use DuplicateAddress.
func (c *Client) Twin() string { return c.DuplicateAddress() }
