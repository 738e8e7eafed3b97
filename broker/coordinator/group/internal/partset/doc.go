// Package partset has the sets of partitions that consumer and share groups assign, and their encoding.
package partset
