<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="keyhost compliance" tests="32" skipped="9" failures="0" errors="0">
    <testsuite name="xor.wasm" tests="32" skipped="9" errors="0" failures="0">
        <properties>
            <property name="sha256" value="7f9d1fe1f3c3ae29aadb272ccebdb0a2ef60979d85c210c383ae8e02df568efe"/>
        </properties>
        <testcase name="descriptor/answers" classname="descriptor" time="0.000"/>
        <testcase name="descriptor/contract" classname="descriptor" time="0.000"/>
        <testcase name="descriptor/version" classname="descriptor" time="0.000"/>
        <testcase name="parsing/hcl" classname="parsing" time="0.004"/>
        <testcase name="parsing/json" classname="parsing" time="0.000"/>
        <testcase name="parsing/references" classname="parsing" time="0.001"/>
        <testcase name="build/valid" classname="build" time="0.004"/>
        <testcase name="build/invalid" classname="build" time="0.000">
            <skipped message="not applicable: there are no matching configurations"/>
        </testcase>
        <testcase name="metadata/absent" classname="metadata" time="0.002"/>
        <testcase name="metadata/valid" classname="metadata" time="0.000">
            <skipped message="not applicable: there are no matching cases"/>
        </testcase>
        <testcase name="metadata/known-keys" classname="metadata" time="0.000">
            <skipped message="not applicable: there are no matching cases"/>
        </testcase>
        <testcase name="metadata/invalid" classname="metadata" time="0.000">
            <skipped message="not applicable: there are no matching cases"/>
        </testcase>
        <testcase name="provide/first-call" classname="provide" time="0.002"/>
        <testcase name="provide/may-encrypt" classname="provide" time="0.002"/>
        <testcase name="provide/round-trip" classname="provide" time="0.003"/>
        <testcase name="provide/key-length" classname="provide" time="0.004"/>
        <testcase name="provide/expected-key" classname="provide" time="0.003"/>
        <testcase name="completeness/case-file" classname="completeness" time="0.000"/>
        <testcase name="completeness/invalid-hcl" classname="completeness" time="0.000"/>
        <testcase name="completeness/invalid-build" classname="completeness" time="0.000">
            <skipped message="not applicable: the component has no plain attributes to validate"/>
        </testcase>
        <testcase name="completeness/valid-hcl" classname="completeness" time="0.000"/>
        <testcase name="completeness/absent-metadata" classname="completeness" time="0.000"/>
        <testcase name="completeness/provide" classname="completeness" time="0.001"/>
        <testcase name="completeness/invalid-metadata" classname="completeness" time="0.002">
            <skipped message="not applicable: the provider stores no metadata"/>
        </testcase>
        <testcase name="completeness/valid-metadata" classname="completeness" time="0.002">
            <skipped message="not applicable: the provider stores no metadata"/>
        </testcase>
        <testcase name="hostile-metadata/no-trap" classname="hostile-metadata" time="0.002">
            <skipped message="not applicable: the provider stores no metadata"/>
        </testcase>
        <testcase name="hostile-metadata/typed-answer" classname="hostile-metadata" time="0.000">
            <skipped message="not applicable: the provider stores no metadata"/>
        </testcase>
        <testcase name="secrecy/answers" classname="secrecy" time="0.036"/>
        <testcase name="secrecy/log" classname="secrecy" time="0.035"/>
        <testcase name="limits/imports" classname="limits" time="0.000"/>
        <testcase name="limits/memory" classname="limits" time="0.002"/>
        <testcase name="limits/fuel" classname="limits" time="0.002"/>
    </testsuite>
</testsuites>
