<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="keyhost compliance" tests="32" skipped="1" failures="0" errors="0">
    <testsuite name="pbkdf2.wasm" tests="32" skipped="1" errors="0" failures="0">
        <properties>
            <property name="sha256" value="ef8ad8af02156ce0b181fa237ddb8d8550b627ece8de2f4c21cf5461efb03a26"/>
        </properties>
        <testcase name="descriptor/answers" classname="descriptor" time="0.000"/>
        <testcase name="descriptor/contract" classname="descriptor" time="0.000"/>
        <testcase name="descriptor/version" classname="descriptor" time="0.000"/>
        <testcase name="parsing/hcl" classname="parsing" time="0.008"/>
        <testcase name="parsing/json" classname="parsing" time="0.002"/>
        <testcase name="parsing/references" classname="parsing" time="0.000"/>
        <testcase name="build/valid" classname="build" time="0.009"/>
        <testcase name="build/invalid" classname="build" time="0.014"/>
        <testcase name="metadata/absent" classname="metadata" time="0.132"/>
        <testcase name="metadata/valid" classname="metadata" time="0.482"/>
        <testcase name="metadata/known-keys" classname="metadata" time="0.014"/>
        <testcase name="metadata/invalid" classname="metadata" time="0.058"/>
        <testcase name="provide/first-call" classname="provide" time="0.148"/>
        <testcase name="provide/may-encrypt" classname="provide" time="0.149"/>
        <testcase name="provide/round-trip" classname="provide" time="0.146"/>
        <testcase name="provide/key-length" classname="provide" time="0.138"/>
        <testcase name="provide/expected-key" classname="provide" time="0.115">
            <skipped message="not applicable: the case has no expected key"/>
        </testcase>
        <testcase name="completeness/case-file" classname="completeness" time="0.000"/>
        <testcase name="completeness/invalid-hcl" classname="completeness" time="0.000"/>
        <testcase name="completeness/invalid-build" classname="completeness" time="0.000"/>
        <testcase name="completeness/valid-hcl" classname="completeness" time="0.000"/>
        <testcase name="completeness/absent-metadata" classname="completeness" time="0.000"/>
        <testcase name="completeness/provide" classname="completeness" time="0.001"/>
        <testcase name="completeness/invalid-metadata" classname="completeness" time="0.000"/>
        <testcase name="completeness/valid-metadata" classname="completeness" time="0.000"/>
        <testcase name="hostile-metadata/no-trap" classname="hostile-metadata" time="0.738"/>
        <testcase name="hostile-metadata/typed-answer" classname="hostile-metadata" time="0.000"/>
        <testcase name="secrecy/answers" classname="secrecy" time="0.038"/>
        <testcase name="secrecy/log" classname="secrecy" time="0.037"/>
        <testcase name="limits/imports" classname="limits" time="0.000"/>
        <testcase name="limits/memory" classname="limits" time="0.133"/>
        <testcase name="limits/fuel" classname="limits" time="0.123"/>
    </testsuite>
</testsuites>
