<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="keyhost compliance" tests="26" skipped="1" failures="0" errors="0">
    <testsuite name="session.wasm" tests="26" skipped="1" errors="0" failures="0">
        <properties>
            <property name="sha256" value="f940b8788290c92498e2cb09ce442c832a48e45b137e33c7f0667e8fd661b59f"/>
        </properties>
        <testcase name="descriptor/answers" classname="descriptor" time="0.000"/>
        <testcase name="descriptor/contract" classname="descriptor" time="0.000"/>
        <testcase name="descriptor/version" classname="descriptor" time="0.000"/>
        <testcase name="parsing/hcl" classname="parsing" time="0.011"/>
        <testcase name="parsing/json" classname="parsing" time="0.006"/>
        <testcase name="parsing/references" classname="parsing" time="0.001"/>
        <testcase name="build/valid" classname="build" time="0.014"/>
        <testcase name="build/invalid" classname="build" time="0.014"/>
        <testcase name="completeness/case-file" classname="completeness" time="0.000"/>
        <testcase name="completeness/invalid-hcl" classname="completeness" time="0.000"/>
        <testcase name="completeness/invalid-build" classname="completeness" time="0.000"/>
        <testcase name="completeness/valid-hcl" classname="completeness" time="0.000"/>
        <testcase name="completeness/ephemeral" classname="completeness" time="0.001"/>
        <testcase name="secrecy/answers" classname="secrecy" time="0.037"/>
        <testcase name="secrecy/log" classname="secrecy" time="0.038"/>
        <testcase name="limits/imports" classname="limits" time="0.000"/>
        <testcase name="ephemeral/opens" classname="ephemeral" time="0.003"/>
        <testcase name="ephemeral/expected-values" classname="ephemeral" time="0.002">
            <skipped message="not applicable: the case has no expected values"/>
        </testcase>
        <testcase name="ephemeral/renew-at" classname="ephemeral" time="0.006"/>
        <testcase name="ephemeral/renews" classname="ephemeral" time="0.005"/>
        <testcase name="ephemeral/maximum-lifetime" classname="ephemeral" time="0.005"/>
        <testcase name="ephemeral/closes" classname="ephemeral" time="0.004"/>
        <testcase name="ephemeral/closes-again" classname="ephemeral" time="0.004"/>
        <testcase name="ephemeral/closed-is-closed" classname="ephemeral" time="0.005"/>
        <testcase name="ephemeral/foreign-private" classname="ephemeral" time="0.027"/>
        <testcase name="ephemeral/fresh" classname="ephemeral" time="0.012"/>
    </testsuite>
</testsuites>
