// Package access groups the parts that decide what a client may do: logins, ACLs, quotas and the audit log.
package access
