// A disk in memory with the limits of a cloud volume. It is the FUSE file "image", for a loop device. Like a network
// volume, it has no write cache to flush, and its operations overlap.
//
// Usage: volume MIB MB_PER_SECOND IOPS LATENCY_MICROS MOUNT_POINT
#define FUSE_USE_VERSION 31
#include <errno.h>
#include <fuse.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>

enum {
	SECOND = 1000000000,
	BURST = SECOND / 100,        // the idle time that a limit credits
	OPERATION_BYTES = 256 << 10, // a larger request counts as several operations
};

// A limit admits units at a fixed rate. Times are in nanoseconds on the monotonic clock.
struct limit {
	int64_t per_second;
	int64_t busy_until;
};

static char *image;
static int64_t image_bytes, latency;
static struct limit bandwidth, operations;
static pthread_mutex_t limits_mutex = PTHREAD_MUTEX_INITIALIZER;

static int64_t max(int64_t a, int64_t b) { return a > b ? a : b; }

// admit returns when the limit has let the units pass.
static int64_t admit(struct limit *l, int64_t units, int64_t now) {
	l->busy_until = max(l->busy_until, now - BURST) + units * SECOND / l->per_second;
	return max(l->busy_until, now);
}

// transfer copies n bytes to or from the image's position pos, and takes as long as the volume would.
static int transfer(void *to, const void *from, size_t n, off_t pos) {
	if (pos + (int64_t)n > image_bytes) return -EIO;
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	int64_t now = t.tv_sec * SECOND + t.tv_nsec;
	int64_t count = (n + OPERATION_BYTES - 1) / OPERATION_BYTES;
	pthread_mutex_lock(&limits_mutex);
	int64_t end = max(admit(&bandwidth, n, now), admit(&operations, count, now)) + latency;
	pthread_mutex_unlock(&limits_mutex);

	memcpy(to, from, n);
	t = (struct timespec){end / SECOND, end % SECOND};
	while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &t, NULL) == EINTR) {}
	return n;
}

static int on_read(const char *path, char *buffer, size_t n, off_t pos, struct fuse_file_info *file) {
	return transfer(buffer, image + pos, n, pos);
}

static int on_write(const char *path, const char *buffer, size_t n, off_t pos, struct fuse_file_info *file) {
	return transfer(image + pos, buffer, n, pos);
}

static int on_getattr(const char *path, struct stat *s, struct fuse_file_info *file) {
	if (strcmp(path, "/") == 0) {
		*s = (struct stat){.st_mode = S_IFDIR | 0700, .st_nlink = 2};
	} else if (strcmp(path, "/image") == 0) {
		*s = (struct stat){.st_mode = S_IFREG | 0600, .st_nlink = 1, .st_size = image_bytes};
	} else {
		return -ENOENT;
	}
	return 0;
}

static void *on_init(struct fuse_conn_info *connection, struct fuse_config *config) {
	connection->max_background = connection->congestion_threshold = 64; // the depth of the volume's queue
	return NULL;
}

int main(int argc, char **argv) {
	if (argc != 6 || atoll(argv[1]) < 1 || atoll(argv[2]) < 1 || atoll(argv[3]) < 1 || atoll(argv[4]) < 1) {
		fputs("usage: volume MIB MB_PER_SECOND IOPS LATENCY_MICROS MOUNT_POINT, with positive numbers\n", stderr);
		return 2;
	}
	image_bytes = atoll(argv[1]) << 20;
	bandwidth.per_second = atoll(argv[2]) * 1000000;
	operations.per_second = atoll(argv[3]);
	latency = atoll(argv[4]) * 1000;
	image = mmap(NULL, image_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (image == MAP_FAILED) {
		perror("allocate the volume");
		return 1;
	}
	madvise(image, image_bytes, MADV_HUGEPAGE);
	memset(image, 0, image_bytes); // page faults would add to the latency of a block's first write

	struct fuse_operations handlers = {.init = on_init, .getattr = on_getattr, .read = on_read, .write = on_write};
	char *args[] = {argv[0], "-f", "-o", "max_threads=64,max_idle_threads=64", argv[5]};
	return fuse_main(sizeof args / sizeof *args, args, &handlers, NULL);
}
