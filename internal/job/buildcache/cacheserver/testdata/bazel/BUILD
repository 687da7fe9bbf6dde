load(":rules.bzl", "script")

script(
    name = "directory",
    srcs = ["large"],
    command = "mkdir -p $1/sub && cp $2 $1/sub/large && touch $1/empty && echo copied",
    directory = True,
)

script(
    name = "result",
    srcs = [":directory", "large", "input"],
    command = "cmp $2/sub/large $3 && cat $4 >$1",
)
