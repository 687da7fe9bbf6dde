#include <stdio.h>

const char large[] =
#include "large.h"
    ;

static const char *input =
#include "input"
    ;

int main(void) { return puts(input) < 0; }
