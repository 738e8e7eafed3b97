// Package interop is empty. It keeps a released import path valid.
//
// Deprecated: its tests are in workloads/internal/systemtest/interop.
package interop
