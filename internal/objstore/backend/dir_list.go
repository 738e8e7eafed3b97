package backend

import (
	"cmp"
	"crypto/rand"
	"errors"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// dirCursors keeps the state of the latest unfinished listings, so that a large directory is not read again for each
// page.
type dirCursors struct {
	mu    sync.Mutex
	saved []dirCursor // oldest first
}

type dirCursor struct {
	token   string
	pending []string // the keys and directories that remain, in descending order
}

const maxDirCursors = 16

func (c *dirCursors) save(cursor dirCursor) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.saved = append(c.saved, cursor); len(c.saved) > maxDirCursors {
		c.saved = slices.Delete(c.saved, 0, 1)
	}
}

// take removes a cursor and returns its keys, or nil.
func (c *dirCursors) take(token string) (pending []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.IndexFunc(c.saved, func(s dirCursor) bool { return s.token == token }); i >= 0 {
		pending = c.saved[i].pending
		c.saved = slices.Delete(c.saved, i, i+1)
	}
	return pending
}

func (d dirStore) List(prefix, token string) (objstore.Page, error) {
	if err := cmp.Or(objstore.CheckPrefix(prefix), d.checkMarker()); err != nil {
		return objstore.Page{}, err
	}
	page, err := d.list(prefix, token)
	if err := errors.Join(err, d.checkRoot()); err != nil {
		return objstore.Page{}, d.classify("list", prefix, err)
	}
	return page, nil
}

// list walks the tree in the order of the keys. A token has the last key, from which a listing can continue without its
// cursor, and a random part, because the cursor of an older listing may lack objects.
func (d dirStore) list(prefix, token string) (page objstore.Page, err error) {
	after, _, _ := strings.Cut(token, " ")
	var pending []string
	if token != "" {
		pending = d.cursors.take(token)
	}
	if pending == nil {
		pending, err = d.pushChildren(nil, "", prefix, after)
	}
	for err == nil && len(pending) > 0 {
		if n := len(page.Objects); n == objstore.MaxPageObjects {
			page.Next = page.Objects[n-1].Key + " " + rand.Text()
			d.cursors.save(dirCursor{page.Next, pending})
			break
		}
		key := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		if strings.HasSuffix(key, "/") {
			pending, err = d.pushChildren(pending, key, prefix, after)
		} else {
			err = d.listFile(key, &page)
		}
		err = cmp.Or(err, d.ctx.Err())
	}
	return page, cmp.Or(err, d.ctx.Err())
}

// pushChildren appends, in descending order, the entries of dir that lead to keys which start with prefix and follow
// after. A directory other than the root ends with a slash, which sorts it as its objects.
func (d dirStore) pushChildren(keys []string, dir, prefix, after string) ([]string, error) {
	entries, err := os.ReadDir(d.path(dir))
	if err != nil && !isMissing(err) {
		return nil, err
	}
	first := len(keys)
	for _, entry := range entries {
		key := dir + entry.Name()
		if objstore.CheckKey(key) != nil {
			continue
		}
		isDir := entry.IsDir()
		if entry.Type() == os.ModeSymlink { // which reads and writes follow
			target, err := os.Stat(d.path(key))
			isDir = err == nil && target.IsDir()
		}
		if isDir {
			key += "/"
		}
		isAncestorOf := func(other string) bool { return isDir && strings.HasPrefix(other, key) }
		mayMatch := strings.HasPrefix(key, prefix) || isAncestorOf(prefix)
		mayFollow := key > after || isAncestorOf(after)
		if mayMatch && mayFollow {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys[first:])
	slices.Reverse(keys[first:])
	return keys, nil
}

func (d dirStore) listFile(key string, page *objstore.Page) error {
	info, err := os.Stat(d.path(key))
	if isMissing(err) {
		return nil
	}
	if err == nil {
		page.Objects = append(page.Objects, objstore.Object{Key: key, Size: info.Size()})
	}
	return err
}
