// Package mirroring tests cluster links between pawl processes. It follows the manual, and the advice in each message.
package mirroring
