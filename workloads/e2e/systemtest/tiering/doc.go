// Package tiering tests tiered topics with real processes. The tests that need an S3 server have the build tag s3; see
// make interop SUITE=s3 and make bench SUITE=s3. Those that need Azurite have the tag azure; see make interop SUITE=azure.
package tiering
