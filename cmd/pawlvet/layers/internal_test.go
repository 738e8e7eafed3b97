package layers

import "testing"

func TestInternalPackagesFollowTheirParent(t *testing.T) {
	for _, c := range []struct {
		importer, imported string
		allowed            bool
	}{
		{"storage/internal/a", "storage/vfs", true},
		{"storage/internal/a", "storage", true},
		{"storage/internal/a", "storage/internal/b", true},
		{"storage/internal/a/internal/b", "storage/vfs", true},
		{"storage", "storage/internal/a", true},
		{"storage/job", "storage/internal/a", true},
		{"cmd/pawl/internal/a", "broker/host", true},
		{"broker/host/internal/a", "github.com/spf13/cobra", true},
		{"storage/internal/a", "storage/job", false},
		{"storage/internal/a", "broker", false},
		{"broker", "storage/internal/a", false},
		{"broker/internal/a", "broker/clock", false},
		{"broker/internal/control/accrual", "broker/partition", false},
		{"broker/internal/a", "github.com/spf13/cobra", false},
		{"storage/internals", "storage/vfs", false},
	} {
		if findings := Check([]Package{pkg(c.importer, c.imported)}); (len(findings) == 0) != c.allowed {
			t.Errorf("%s imports %s: findings %q, want allowed=%t", c.importer, c.imported, findings, c.allowed)
		}
	}
}
