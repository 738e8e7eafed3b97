// Package kerberos follows docs/operations/kerberos.md against a private MIT KDC on loopback. Run it with make test-kerberos.
package kerberos
