<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="keyhost compliance" tests="18" skipped="3" failures="0" errors="0">
    <testsuite name="env.wasm" tests="18" skipped="3" errors="0" failures="0">
        <properties>
            <property name="sha256" value="bb2b720d0292686985f333e2e3583ae58cf7bb3c90c22e17f1955f7bcb9f1fd4"/>
        </properties>
        <testcase name="descriptor/answers" classname="descriptor" time="0.000"/>
        <testcase name="descriptor/contract" classname="descriptor" time="0.000"/>
        <testcase name="descriptor/version" classname="descriptor" time="0.000"/>
        <testcase name="parsing/hcl" classname="parsing" time="0.003"/>
        <testcase name="parsing/json" classname="parsing" time="0.001"/>
        <testcase name="parsing/references" classname="parsing" time="0.000">
            <skipped message="not applicable: there are no matching references"/>
        </testcase>
        <testcase name="build/valid" classname="build" time="0.004"/>
        <testcase name="build/invalid" classname="build" time="0.000">
            <skipped message="not applicable: there are no matching configurations"/>
        </testcase>
        <testcase name="completeness/case-file" classname="completeness" time="0.000"/>
        <testcase name="completeness/invalid-hcl" classname="completeness" time="0.000"/>
        <testcase name="completeness/invalid-build" classname="completeness" time="0.000">
            <skipped message="not applicable: the component has no plain attributes to validate"/>
        </testcase>
        <testcase name="completeness/valid-hcl" classname="completeness" time="0.000"/>
        <testcase name="completeness/helper" classname="completeness" time="0.001"/>
        <testcase name="secrecy/answers" classname="secrecy" time="0.010"/>
        <testcase name="secrecy/log" classname="secrecy" time="0.010"/>
        <testcase name="limits/imports" classname="limits" time="0.000"/>
        <testcase name="credentials/answers" classname="credentials" time="0.002"/>
        <testcase name="credentials/changes" classname="credentials" time="0.002"/>
    </testsuite>
</testsuites>
