<?xml version="1.0" encoding="UTF-8"?>
<testsuites tests="4" failures="1" errors="0" time="1.204">
	<testsuite tests="3" failures="1" time="0.981000" name="example.org/api/store" timestamp="2026-03-01T10:00:00Z">
		<properties>
			<property name="go.version" value="go1.26 linux/amd64"></property>
		</properties>
		<testcase classname="example.org/api/store" name="TestPut" time="0.300000"></testcase>
		<testcase classname="example.org/api/store" name="TestPut/too_large" time="0.010000">
			<failure message="Failed" type="">=== RUN   TestPut/too_large&#xA;    store_test.go:31: got &lt;nil&gt;, want ErrTooLarge&#xA;--- FAIL: TestPut/too_large (0.01s)&#xA;</failure>
		</testcase>
		<testcase cla