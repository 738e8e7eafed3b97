package cli

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/server/config/units"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/dialer"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/recordjson"
	"github.com/pawlbroker/pawl/internal/plural"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

// This file implements `pawl consume`. consumeTopic validates the flags and creates the client, resolveRange
// finds the offset at which each partition starts and, with --until-end, ends, and a printer polls and prints
// the records until the command is done.

type consumeFlags struct {
	partitions []int32
	from       string
	group      string
	share      bool
	ack        string
	count      int64
	last       int64
	follow     bool
	untilEnd   bool
	format     string
	isolation  string
	decode     decodeFlags
}

// consumeCommand implements pawl consume.
type consumeCommand struct {
	console *Console
	conn    *Connection
}

func (cc consumeCommand) command(connFlags *connectionFlags) *cobra.Command {
	var f consumeFlags
	cmd := &cobra.Command{
		Use: "consume TOPIC", Short: "Consume and print records", Args: Positional("TOPIC"),
		Long: `Print records as they arrive, until interrupted, or until --count or --until-end is reached.
With --timeout, the command also ends when no record arrives for that long. That is a failure
only if --count or --until-end is set, a broker rejects the login, or the group session is lost.

The command warns and continues after a failed connection, a lost group session or commit, and, unless --until-end is set,
a truncation of the log. It fails if its last commit does, or if a broker denies it access. A member of a consumer group
also fails if its first attempt to join does, or if it ends after a lost session without having joined again.

With --last N, the command prints the last N records of each partition and exits, unless --follow is given.

With read_committed, the default, aborted records are skipped, and a partition ends where its
oldest open transaction begins; a note names the offsets that this leaves out.
read_uncommitted prints aborted and uncommitted records too.

With --share, the group is a share group: its members take turns at the records of each partition,
and acknowledge each record once it is printed. A new share group starts at the end of the topic.
Its position and its isolation level are set with pawl group seek and pawl group config.

With --decode, values in Avro, Protobuf or JSON Schema are printed as JSON; --decode-key does the same for keys.
A record that cannot be decoded is reported and skipped, and the command then exits with 1. If the registry is
unavailable, the command stops before the record that needs it.

Format verbs: ` + formatHelp + `.`,
		Example: `  pawl consume orders --until-end
  pawl consume orders --last 10
  pawl consume orders --partition 0 --from 1200 --count 10 --format '%o %k %v\n'
  pawl consume orders --from 15m --json
  pawl consume orders --group billing
  pawl consume orders --decode
  pawl consume jobs --group workers --share
  pawl consume orders --until-end --json | pawl produce orders-copy --json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cmp.Or(f.validateShare(cmd.Flags().Changed), f.validateLast(cmd.Flags().Changed)); err != nil {
				return err
			}
			f.untilEnd = f.untilEnd || f.last > 0 && !f.follow
			return cc.consumeTopic(cmd.Context(), args[0], f)
		},
	}
	connFlags.addTo(cmd)
	flags := cmd.Flags()
	flags.Int32SliceVarP(&f.partitions, "partition", "p", nil, "only this `list` of partitions, such as 0,2 (default all)")
	flags.StringVarP(&f.from, "from", "o", "start", "start, end, an offset, a time (2006-01-02T15:04:05Z, 2006-01-02), or an age (15m)")
	flags.StringVarP(&f.group, "group", "g", "", "consume as a member of this group; --from applies to partitions without a committed offset")
	flags.BoolVar(&f.share, "share", false, "join --group as a share group")
	flags.StringVar(&f.ack, "ack", "accept", "with --share, what to do with each printed record: accept, release or reject")
	flags.Int64VarP(&f.count, "count", "n", 0, "stop after this many records (default unlimited)")
	flags.Int64Var(&f.last, "last", 0, "print this many records from the end of each partition")
	flags.BoolVar(&f.follow, "follow", false, "with --last, go on to print new records")
	flags.BoolVarP(&f.untilEnd, "until-end", "e", false, "stop at the end offsets as of the start of the command")
	flags.StringVarP(&f.format, "format", "f", `%v\n`, "output format of each record")
	flags.StringVar(&f.isolation, "isolation", "read_committed", "read_committed or read_uncommitted")
	f.decode.add(flags)
	addAlias(flags, "count", "num", "c") // rpk's name and kcat's letter
	addAlias(flags, "partition", "partitions", "")
	return cmd
}

// position is a parsed --from: the start or the end of a partition, an absolute offset, or a time. Offset
// expresses any of them for franz-go.
type position struct {
	kgo.Offset
	timestampMillis int64 // the time in milliseconds since the Unix epoch, or -1 if the position is not a time
	atEnd           bool  // --from end
}

// parsePosition parses the value of --from, --to or --before.
func parsePosition(flag, from string, now time.Time) (position, error) {
	switch from {
	case "start", "earliest", "beginning":
		return position{Offset: kgo.NewOffset().AtStart(), timestampMillis: -1}, nil
	case "end", "latest":
		return position{Offset: kgo.NewOffset().AtEnd(), timestampMillis: -1, atEnd: true}, nil
	}
	if offset, err := strconv.ParseInt(from, 10, 64); err == nil && offset >= 0 {
		return position{Offset: kgo.NewOffset().At(offset), timestampMillis: -1}, nil
	}
	if ago, err := units.ParseDuration(from); err == nil && ago > 0 {
		return atTime(now.Add(-ago)), nil
	} else if err != nil && !errors.Is(err, units.ErrSyntax) {
		return position{}, Usage("%s %s: %v", flag, from, err)
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02 15:04:05", "2006-01-02"} {
		if t, err := time.ParseInLocation(layout, from, now.Location()); err == nil {
			return atTime(t), nil
		}
	}
	return position{}, Usage("%s %s: want start, end, an offset, a time such as 2006-01-02T15:04:05Z, "+
		"or an age, such as 15m", flag, from)
}

func atTime(t time.Time) position {
	return position{Offset: kgo.NewOffset().AfterMilli(t.UnixMilli()), timestampMillis: t.UnixMilli()}
}

func (f consumeFlags) isolationLevel() kclient.Isolation {
	if f.isolation == "read_committed" {
		return kclient.ReadCommitted
	}
	return kclient.ReadUncommitted
}

func (f consumeFlags) validate() error {
	switch {
	case strings.HasPrefix(f.from, "-") && strings.Trim(f.from, "-0") != "":
		return Usage("--from %s: want no sign; for the last N records, give --last N", f.from)
	case f.count < 0:
		return Usage("--count %d: want 1 or more", f.count)
	case f.group != "" && (len(f.partitions) > 0 || f.untilEnd):
		return Usage("--group excludes --partition and --until-end, because the group assigns the partitions")
	case f.isolation != "read_committed" && f.isolation != "read_uncommitted":
		return Usage("--isolation %s: want read_committed or read_uncommitted", f.isolation)
	}
	return nil
}

// plainWord matches the formats that result from -f json and -from-beginning.
var plainWord = regexp.MustCompile(`^\w[\w=-]+$`)

func (cc consumeCommand) consumeTopic(ctx context.Context, topic string, f consumeFlags) error {
	if err := f.validate(); err != nil {
		return err
	}
	from, err := parsePosition("--from", f.from, time.Now())
	if err != nil {
		return err
	}
	parsedFormat, err := parseFormat(f.format)
	if err != nil {
		return err
	}
	if plainWord.MatchString(f.format) {
		fmt.Fprintf(cc.console.Err, "warning: the format %q has no verb such as %%v, so it is printed in place of each record; did you mean --json, or --from start?\n", f.format)
	}
	decoder, err := cc.newRecordDecoder(f.decode)
	if err != nil {
		return err
	}
	defer decoder.close()

	opts := []kgo.Opt{kgo.FetchMaxWait(500 * time.Millisecond), kgo.BrokerMaxReadBytes(maxFrameBytes)}
	if f.isolationLevel() == kclient.ReadCommitted {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	ends, starts, err := cc.resolveRange(ctx, topic, f, from)
	if err != nil {
		return err
	}
	if f.untilEnd {
		if len(ends) == 0 {
			return nil
		}
		// The last offset before the end may be a transaction marker, which must be delivered for the end to
		// be noticed.
		opts = append(opts, kgo.KeepControlRecords())
		// Do not fetch the partitions that have nothing to read, which ends omits.
		maps.DeleteFunc(starts, func(p int32, _ kgo.Offset) bool { return ends[p] == 0 })
	}
	var acks acknowledgements
	var session groupSession
	switch {
	case f.share:
		if err := cc.checkShareGroup(ctx, f.group); err != nil {
			return err
		}
		opts = append(opts, f.shareOptions(topic, &acks)...)
	case f.group != "":
		// Only the offsets of printed records are committed, and rebalances wait until printer.run allows
		// them.
		opts = append(opts, kgo.ConsumerGroup(f.group), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(from.Offset),
			kgo.AutoCommitMarks(), kgo.BlockRebalanceOnPoll())
		opts = append(opts, session.options()...)
	default:
		opts = append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: starts}))
	}

	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	logins := &loginHook{warnings: cc.console.Err, timeout: cc.conn.timeout.Duration, stop: stop, rejectedSince: map[int32]time.Time{}}
	client, err := cc.conn.connect(ctx, append(opts, kgo.WithHooks(logins))...)
	if err != nil {
		return err
	}
	defer client.CloseAllowingRebalance()
	out := cc.console.Out
	if !cc.console.json && len(decoder.parts) == 0 { // records and --format are the user's own bytes
		out = terminal.Raw(out)
	}
	p := &printer{
		console: cc.console, conn: cc.conn, client: client, topic: topic, flags: f, format: parsedFormat, decoder: decoder,
		endOffsets: ends, nextOffsets: map[int32]int64{}, begun: map[int32]bool{},
		out: bufio.NewWriterSize(out, 64<<10), acks: &acks, session: &session, logins: logins,
	}
	for partition := range ends {
		p.nextOffsets[partition] = starts[partition].EpochOffset().Offset
	}
	if err = p.run(ctx); err == nil {
		err = p.overtaken
	}
	if errors.Is(err, kerr.InconsistentGroupProtocol) {
		return cmp.Or(cc.checkConsumerGroup(ctx, f.group), err)
	}
	if err == nil && session.isLost.Load() {
		return fmt.Errorf("group %s: the member has lost its session, so records may be unread, or printed but not committed", f.group)
	}
	if err == nil && p.malformed > 0 {
		return fmt.Errorf("topic %s: %s could not be decoded: see the bytes without --decode and --decode-key", topic, plural.Count(p.malformed, "record"))
	}
	return err
}

// checkConsumerGroup returns an error if the group is of a type that a consumer cannot join.
func (cc consumeCommand) checkConsumerGroup(ctx context.Context, group string) error {
	var groupType string
	// If this fails, the type stays unknown and the caller reports its own error.
	_ = cc.conn.WithClient(ctx, "", func(ctx context.Context, client *kgo.Client) error {
		d, err := findGroup(ctx, client, group)
		if err == nil {
			groupType = d.Type
		}
		return err
	})
	switch groupType {
	case kclient.Share:
		return fmt.Errorf("group %s: its type is share: add --share, or choose another name", group)
	case kclient.Streams:
		return fmt.Errorf("group %s: its type is streams, which only Kafka Streams can join: choose another name", group)
	}
	return nil
}

// resolveRange returns the start offset of each partition to read. With --until-end it also returns ends, the end
// offset of each of those that has something to read.
func (cc consumeCommand) resolveRange(ctx context.Context, topic string, f consumeFlags, from position) (ends map[int32]int64, starts map[int32]kgo.Offset, err error) {
	if f.last > 0 {
		return cc.resolveLast(ctx, topic, f)
	}
	starts = map[int32]kgo.Offset{}
	err = cc.conn.WithClient(ctx, topic, func(ctx context.Context, client *kgo.Client) error {
		set, err := selectPartitions(ctx, client, topic, f.partitions)
		if err != nil {
			return err
		}
		for _, p := range set.partitions {
			starts[p] = from.Offset
		}
		// The client can resolve most positions itself. The start offsets are looked up here for an absolute
		// offset, which must be checked against each partition's range. Without a group, they are also looked
		// up for a time, and for --until-end, which compares them with the end offsets.
		_, isAbsolute := from.absolute()
		isTime := from.timestampMillis >= 0
		needsLookup := isAbsolute || f.group == "" && (isTime || f.untilEnd)
		if !needsLookup {
			return nil
		}
		resolved, err := set.resolve(ctx, from)
		if err != nil {
			return err
		}
		for p, offset := range resolved {
			starts[p] = kgo.NewOffset().At(offset)
		}
		if !f.untilEnd || from.atEnd { // from the end, no partition has anything to read
			return nil
		}
		ends, err = cc.listEnds(ctx, set, f, resolved)
		maps.DeleteFunc(ends, func(p int32, end int64) bool { return resolved[p] >= end })
		return err
	})
	return ends, starts, err
}

// printer prints what a client consumes.
type printer struct {
	console     *Console
	conn        *Connection
	client      *kgo.Client
	topic       string
	flags       consumeFlags
	format      recordFormat
	decoder     recordDecoder
	endOffsets  map[int32]int64 // with --until-end, the end offsets of the partitions that have not reached them
	nextOffsets map[int32]int64 // next offset to consume in each partition of endOffsets
	begun       map[int32]bool  // the partitions of endOffsets that have delivered a record
	overtaken   error           // the first gap that a deletion has left after such a record
	unreadable  []int32         // the partitions whose storage error was reported
	out         *bufio.Writer
	unflushed   []consumedRecord  // in a group, the records consumed since out was last flushed
	acks        *acknowledgements // with --share
	ackErr      error             // the latest failure of acks
	session     *groupSession     // only a consumer group changes it
	logins      *loginHook
	printed     int64  // records that count toward --count, including the malformed ones
	malformed   int64  // records that could not be decoded
	line        []byte // reused buffer for one formatted record
}

type consumedRecord struct {
	*kgo.Record
	malformed bool
}

// run polls and prints until the command is done, fails or is interrupted. In a group, it commits the
// printed records after each poll, even after an interrupt.
func (p *printer) run(ctx context.Context) error {
	// An explicit --timeout limits the time without records. A poll may return earlier with only a retriable error.
	idleSince := time.Now()
	for {
		pollCtx, cancel := ctx, context.CancelFunc(func() {})
		if p.conn.timeout.explicit {
			pollCtx, cancel = context.WithDeadline(ctx, idleSince.Add(p.conn.timeout.Duration))
		}
		fetches := p.poll(ctx, pollCtx)
		timedOut := pollCtx.Err() != nil
		cancel()
		done, err := p.print(ctx, fetches)
		flushErr := p.flush()
		isLast := done || ctx.Err() != nil || timedOut && fetches.NumRecords() == 0
		commitErr := p.commit(ctx, isLast)
		err = cmp.Or(err, flushErr, commitErr)
		switch {
		case err != nil:
			return p.conn.explain(err, p.topic)
		case done:
			return nil
		case !isLast: // even if it is interrupted now, the next round commits
			if fetches.NumRecords() > 0 {
				idleSince = time.Now()
			}
		case errors.Is(context.Cause(ctx), kerr.SaslAuthenticationFailed):
			return p.conn.explain(context.Cause(ctx), p.topic)
		case ctx.Err() != nil: // interrupted
			return p.errIfIncomplete("interrupted")
		default: // timed out
			if err := p.logins.err(); err != nil {
				return p.conn.explain(err, p.topic)
			}
			return p.errIfIncomplete(fmt.Sprintf("no records for %v", p.conn.timeout.Duration))
		}
	}
}

// commit tells the group, if there is one, which records were printed. Unless the command is about to end, a failure from
// which the client recovers is a warning.
func (p *printer) commit(ctx context.Context, isLast bool) error {
	if p.flags.share {
		return p.awaitAcknowledgements(ctx, isLast)
	}
	if p.flags.group == "" {
		return nil
	}
	p.client.AllowRebalance()
	err := p.client.CommitMarkedOffsets(context.WithoutCancel(ctx))
	switch {
	case err == nil:
	case isLast || isGroupRejection(err):
		return fmt.Errorf("group %s: commit: %w", p.flags.group, err)
	default:
		fmt.Fprintf(p.console.Err, "warning: group %s: printed records may be delivered again, because their commit failed: %v\n", p.flags.group, err)
	}
	return nil
}

// rewindCommit lowers the group's offset to the end of a truncated log. Marks only raise it, so the next member would
// skip the records that arrive until then.
func (p *printer) rewindCommit(ctx context.Context, loss *kgo.ErrDataLoss) {
	p.client.SetOffsets(map[string]map[int32]kgo.EpochOffset{loss.Topic: {loss.Partition: {Epoch: loss.ResetToEpoch, Offset: loss.ResetTo}}})
	last := &kgo.Record{Topic: loss.Topic, Partition: loss.Partition, LeaderEpoch: loss.ResetToEpoch, Offset: loss.ResetTo - 1}
	if err := p.client.CommitRecords(ctx, last); err != nil {
		fmt.Fprintf(p.console.Err, "warning: group %s: its offset stays beyond the log's end until the next commit: %v\n", p.flags.group, err)
	}
}

// errIfIncomplete returns an error if the command stops before --count or --until-end is satisfied.
func (p *printer) errIfIncomplete(reason string) error {
	switch {
	case p.flags.count > 0:
		return fmt.Errorf("topic %s: %s: %d of %d records were printed", p.topic, reason, p.printed, p.flags.count)
	case p.flags.untilEnd:
		return fmt.Errorf("topic %s: %s: %d partitions have not reached their end", p.topic, reason, len(p.endOffsets))
	}
	return nil
}

// print prints fetched records, and reports whether --count or --until-end is satisfied.
func (p *printer) print(ctx context.Context, fetches kgo.Fetches) (done bool, err error) {
	rewound := map[int32]bool{} // the partitions whose records in fetches will be fetched again
	for _, e := range fetches.Errors() {
		loss, isTruncated := errors.AsType[*kgo.ErrDataLoss](e.Err)
		switch {
		case errors.Is(e.Err, context.Canceled), errors.Is(e.Err, context.DeadlineExceeded): // run handles these
		case errors.Is(e.Err, dialer.ErrHung): // the client retries
		case isTruncated && !p.flags.untilEnd: // the client has moved its position
			fmt.Fprintf(p.console.Err, "warning: %v\n", loss)
			if p.flags.group != "" {
				p.rewindCommit(ctx, loss)
				rewound[e.Partition] = true
			}
		case isRetried(e) && (isLoginError(e.Err) || !p.session.neverJoined()):
			p.logins.warnOfRetry(e.Err)
		case errors.As(e.Err, new(*kgo.ErrGroupSession)):
			return false, fmt.Errorf("group %s: %w", p.flags.group, e.Err)
		default:
			return false, fmt.Errorf("partition %d: %w", e.Partition, e.Err)
		}
	}
	if p.flags.untilEnd {
		p.checkGaps(fetches)
	}
	for iter := fetches.RecordIter(); !iter.Done(); {
		r := iter.Next()
		if rewound[r.Partition] {
			continue
		}
		if p.flags.untilEnd {
			if printable := p.advance(r); !printable {
				continue
			}
		}
		malformed, err := p.decodeAndPrint(ctx, r)
		if err != nil {
			return false, err
		}
		p.printed++
		if p.flags.group != "" {
			p.unflushed = append(p.unflushed, consumedRecord{r, malformed})
		}
		if p.printed == p.flags.count {
			return true, nil
		}
	}
	return p.flags.untilEnd && len(p.endOffsets) == 0, nil
}

// advance moves a partition's position past r, and stops the partition at its end, for --until-end. Transaction
// markers and records written after the command started are not printable.
func (p *printer) advance(r *kgo.Record) (printable bool) {
	end, ok := p.endOffsets[r.Partition]
	if !ok {
		return false
	}
	p.nextOffsets[r.Partition], p.begun[r.Partition] = r.Offset+1, true
	if r.Offset+1 >= end {
		p.finishPartition(r.Partition)
	}
	return r.Offset < end && !r.Attrs.IsControl()
}

func (p *printer) printRecord(r *kgo.Record) error {
	r.Timestamp = fixTimestampOverflow(r.Timestamp)
	if p.console.json {
		encoder := json.NewEncoder(p.out)
		encoder.SetEscapeHTML(false)
		line := recordjson.From(r)
		line.Decoded = p.decoder.decodedParts(r)
		return encoder.Encode(line)
	}
	p.line = p.format.append(p.line[:0], r)
	_, err := p.out.Write(p.line)
	return err
}

// fixTimestampOverflow restores a record's timestamp if it is after the year 2262, as when a producer wrote
// microseconds. It leaves other timestamps unchanged.
//
// franz-go multiplies the milliseconds by 10^6 to get int64 nanoseconds, which overflows for such a time. The
// product modulo 2^64 still determines the low 58 bits of the milliseconds, because 10^6 is 2^6 * 15625 and
// 15625 is odd. Multiplying by the modular inverse of 15625 and shifting right by 6 recovers them.
func fixTimestampOverflow(t time.Time) time.Time {
	const inverse = 0x790fb65668c26139 // of 15625, modulo 2^64
	return time.UnixMilli(int64(uint64(t.UnixNano())*inverse) >> 6)
}

// flush writes the buffered output. Only records that were written may be committed or acknowledged.
func (p *printer) flush() error {
	if err := p.out.Flush(); err != nil {
		return err
	}
	var marked []*kgo.Record
	for _, r := range p.unflushed {
		if p.flags.share {
			r.Ack(p.flags.acknowledgement(r.malformed))
		} else {
			marked = append(marked, r.Record)
		}
	}
	p.client.MarkCommitRecords(marked...)
	p.unflushed = nil
	return nil
}
