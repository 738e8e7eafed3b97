package access

import (
	"mime"
	"net/http"
	"strings"
)

var sameOrigin = http.NewCrossOriginProtection()

// CheckChange rejects a request to change state that another site's page may have sent, whatever its method.
// Browsers mark such requests in their headers. As a second defense a body must be JSON, a content type that
// a page cannot send to another origin without the server's consent.
func (g *Guard) CheckChange(r *http.Request) error {
	asPost := *r
	asPost.Method = http.MethodPost // Check exempts GET
	if err := sameOrigin.Check(&asPost); err != nil {
		return Errorf(http.StatusForbidden, "%v", err)
	}
	contentType := r.Header.Get("Content-Type")
	if r.ContentLength == 0 && (contentType == "" || r.Method != http.MethodPost) {
		return nil
	}
	mediaType, _, _ := mime.ParseMediaType(contentType)
	isJSON := mediaType == "application/json" || strings.HasPrefix(mediaType, "application/") && strings.HasSuffix(mediaType, "+json")
	if !isJSON {
		return Errorf(http.StatusUnsupportedMediaType, "Content-Type is %.100q; want application/json or a type that ends in +json", contentType)
	}
	return nil
}

// CheckChange is Guard.CheckChange for the caller's request.
func (c Caller) CheckChange() error { return c.guard.CheckChange(c.request) }
