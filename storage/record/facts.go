package record

// Sizes are the sizes of a batch's records without compression.
type Sizes struct {
	PayloadBytes   int // of all records
	MaxRecordBytes int // of the largest one, without its length field
}

// Facts summarizes a batch's records for the checks against a topic's configuration.
type Facts struct {
	MinTimestamp Timestamp // of any record, or NoTimestamp
	MaxTimestamp Timestamp // of any record, or NoTimestamp
	NullKey      int32     // index of the first record without a key, or -1
}
