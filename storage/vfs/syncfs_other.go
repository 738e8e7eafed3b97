//go:build !linux

package vfs

// mounts is empty where there is no syncfs.
type mounts struct{}

func (*mounts) watch(root, dir string) error { return nil }
func (*mounts) close() error                 { return nil }

func (*osFS) syncTogether([]File) (done bool, err error) { return false, nil }
