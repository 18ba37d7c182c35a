/* ask http|dns keep|new ADDRESS PORT COUNT makes round trips one at a time, on one socket or on a
 * new one for each, and prints their median in microseconds. It fails at a wrong answer. */
#include <arpa/inet.h>
#include <err.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static const char request[] = "GET /ok/x HTTP/1.1\r\nHost: server\r\nUser-Agent: ask\r\nAccept: */*\r\n\r\n";
static char query[] = "\0\0\1\0\0\1\0\0\0\0\0\0\2n1\2ok\4test\0\0\1\0\1";

static double now(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return t.tv_sec * 1e6 + t.tv_nsec / 1e3;
}

static int compare(const void *a, const void *b)
{
	return (*(const double *)a > *(const double *)b) - (*(const double *)a < *(const double *)b);
}

static void round_trip(int fd, bool dns)
{
	char answer[1024];
	ssize_t n, have = 0;

	query[1]++;
	if (write(fd, dns ? query : request, (dns ? sizeof(query) : sizeof(request)) - 1) < 0)
		err(1, "write");
	do {
		if ((n = read(fd, answer + have, sizeof(answer) - have)) <= 0)
			err(1, "read");
		have += n;
		if (have < 12 || (dns ? answer[1] != query[1] || answer[7] != 1 : memcmp(answer, "HTTP/1.1 200", 12)))
			errx(1, "wrong answer");
	} while (!dns && memcmp(answer + have - 5, "hello", 5));
}

int main(int argc, char **argv)
{
	if (argc != 6)
		errx(2, "usage: ask http|dns keep|new ADDRESS PORT COUNT");
	struct sockaddr_in to = { .sin_family = AF_INET, .sin_addr.s_addr = inet_addr(argv[3]), .sin_port = htons(atoi(argv[4])) };
	bool dns = !strcmp(argv[1], "dns"), fresh = !strcmp(argv[2], "new");
	int count = atoi(argv[5]), fd = -1;
	double times[count];

	alarm(60);
	for (int i = 0; i < count; i++) {
		double start = now();

		if (fresh || i == 0) {
			fd = socket(AF_INET, dns ? SOCK_DGRAM : SOCK_STREAM, 0);
			if (connect(fd, (struct sockaddr *)&to, sizeof(to)))
				err(1, "connect");
		}
		round_trip(fd, dns);
		if (fresh)
			close(fd);
		times[i] = now() - start;
	}
	qsort(times, count, sizeof(*times), compare);
	printf("%f\n", times[count / 2]);
}
