package transfer

import (
	"errors"
	"fmt"
)

var errWrongRange = errors.New("the response does not have the requested range")

// RangeLength returns how many bytes of a response answer a request for maxBytes at offset. contentLength is negative
// if it is unknown.
func RangeLength(contentRange string, contentLength, offset, maxBytes int64) (int64, error) {
	if contentRange == "" { // the response has the whole object
		if contentLength < 0 || offset > 0 && contentLength > 0 {
			return 0, errWrongRange
		}
		return min(contentLength, maxBytes), nil
	}
	var first, last, size int64
	_, err := fmt.Sscanf(contentRange, "bytes %d-%d/%d", &first, &last, &size)
	if err != nil || first != offset || size < offset || last != min(size, offset+maxBytes)-1 {
		return 0, errWrongRange
	}
	return last + 1 - first, nil
}
