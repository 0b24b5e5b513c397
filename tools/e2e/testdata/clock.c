// Preloaded into Postgres, this library adds whole days to the wall clock. CLOCK_LINK is the path of a symbolic
// link whose target is the number of days.
//
// Postgres reads the clock in its timer's signal handler, so everything here must be async-signal-safe.
// libfaketime is not, and makes Postgres hang or crash at random (github.com/wolfcw/libfaketime/issues/124).
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static struct timespec shifted_now(void) {
	char digits[8];
	ssize_t length = readlink(CLOCK_LINK, digits, sizeof digits);
	time_t days = 0;
	for (ssize_t i = 0; i < length; i++) {
		days = days * 10 + digits[i] - '0';
	}
	struct timespec now;
	clock_gettime(CLOCK_REALTIME, &now);
	now.tv_sec += days * 24 * 60 * 60;
	return now;
}

int gettimeofday(struct timeval *result, void *zone) {
	struct timespec now = shifted_now();
	result->tv_sec = now.tv_sec;
	result->tv_usec = now.tv_nsec / 1000;
	return 0;
}

time_t time(time_t *result) {
	time_t seconds = shifted_now().tv_sec;
	if (result) {
		*result = seconds;
	}
	return seconds;
}
